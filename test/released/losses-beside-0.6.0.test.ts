import Fastify from 'fastify'
import t, { type Test } from 'tap'
import type { Engine } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { connect } from '../helpers/client.ts'
import { until } from '../helpers/until.ts'
import { loadCurrent, loadRelease, type Release } from './release.ts'

// A node of 0.6.0 runs beside two nodes of today's source, one of which loses a broadcast.

const OLD = loadRelease(t, '64f19486')
const NEW = loadCurrent()

/** Starts a node with a client that has joined the topic `board`. */
async function startNode (t: Test, release: Release, engine: Engine) {
  const warnings: string[] = []
  const stream = { write: (line: string) => { warnings.push(JSON.parse(line).msg) } }
  const app = Fastify({ logger: { level: 'warn', stream } })
  t.teardown(() => app.close())
  await app.register(release.default, { engine })
  const watch = release.createProcedure().join({
    message: release.typed<string>(),
    async handler (_input, call) { await call.subscribe('board') }
  })
  app.get('/', { websocketHandler: { procedures: { watch } } })
  const url = (await app.listen({ host: '127.0.0.1', port: 0 })).replace('http', 'ws')
  const client = await connect(t, url)
  await client.askJson({ $call: 'watch', kind: 'join', ref: 1 })
  return { websock: app.websock, warnings, client }
}

void t.test('a node of 0.6.0 silently ignores lost publications of others', async (t) => {
  const network = new MemoryNetwork()
  const engine = network.createEngine()
  const [{ websock }, other, old] = await Promise.all([
    startNode(t, NEW, engine),
    startNode(t, NEW, network.createEngine()),
    startNode(t, OLD, network.createEngine())
  ])
  const lose = (): void => {
    network.goDown(engine)
    websock.broadcast('board', 'lost')
    network.goUp(engine)
  }
  lose()
  t.match(await other.client.nextJson(), { $ended: 1, error: { statusCode: 503 } })
  await until(() => websock.ready())
  websock.broadcast('board', 'later')
  t.match(await old.client.nextJson(), { $message: 'later' }, 'its join continues')

  lose()
  await websock.endJoins('board')
  t.strictSame(await old.client.nextJson(), { $ended: 1 }, 'it still understands an end')
  t.strictSame(old.warnings, [])
})
