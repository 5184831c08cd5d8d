import Fastify from 'fastify'
import t, { type Test } from 'tap'
import type { WebsockOptions } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { connect } from '../helpers/client.ts'
import { until } from '../helpers/until.ts'
import { loadCurrent, loadRelease, type Release } from './release.ts'

// A node of 1.0.6 runs beside one of today's source with `remoteGaps`.

const OLD = loadRelease(t, '7e855164')
const NEW = loadCurrent()

/** Starts a node with a join and a listener on the topic `board`. */
async function startNode (
  t: Test, release: Release, network: MemoryNetwork, options?: WebsockOptions
) {
  const warnings: string[] = []
  const stream = { write: (line: string) => { warnings.push(line) } }
  const app = Fastify({ logger: { level: 'warn', stream } })
  t.teardown(() => app.close())
  const engine = network.createEngine()
  await app.register(release.default, { engine, ...options })
  const gaps: number[] = []
  app.websock.subscribe('board', { handleGap ({ ms }) { gaps.push(ms) } })
  const watch = release.createProcedure().join({
    message: release.typed<string>(),
    async handler (_input, call) { await call.subscribe('board') }
  })
  app.get('/', { websocketHandler: { procedures: { watch } } })
  const client = await connect(t, await app.listen({ host: '127.0.0.1', port: 0 }))
  await client.askJson({ $call: 'watch', kind: 'join', ref: 1 })
  function lose (): void {
    network.goDown(engine)
    app.websock.broadcast('board', 'lost')
    network.goUp(engine)
  }
  return { warnings, gaps, client, lose }
}

function startBoth (t: Test) {
  const network = new MemoryNetwork()
  return Promise.all([startNode(t, OLD, network), startNode(t, NEW, network, { remoteGaps: true })])
}

void t.test('a node of 1.0.6 accepts an announcement with the age of its losses', async (t) => {
  const [old, current] = await startBoth(t)
  current.lose()
  t.match(await old.client.nextJson(), { $ended: 1, error: { statusCode: 503 } })
  t.strictSame([old.gaps, old.warnings], [[], []])
})

void t.test('a loss of a node of 1.0.6 is a gap since the start of the process', async (t) => {
  const [old, current] = await startBoth(t)
  const processAge = performance.now()
  old.lose()
  await until(() => current.gaps.length === 1)
  t.ok(current.gaps[0]! >= processAge)
  t.strictSame(current.warnings, [])
})
