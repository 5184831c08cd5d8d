// A node of one version loses a broadcast or its broker, and a node of the other notices that.
import t, { type Test } from 'tap'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { connect } from '../helpers/client.ts'
import { until } from '../helpers/until.ts'
import type { ServerLibrary } from './baseline.ts'
import { createNode, listen, loadDirections } from './nodes.ts'

for (const { direction, from, to } of loadDirections(t)) {
  void t.test(`an announcement ${direction} ends joins and reports a gap`, async (t) => {
    const network = new MemoryNetwork()
    const sender = await startNode(t, from.server, network)
    const receiver = await startNode(t, to.server, network)
    const gaps: number[] = []
    receiver.websock.subscribe('board', { handleGap ({ ms }) { gaps.push(ms) } })
    const client = await connect(t, receiver.url)
    await client.askJson({ $call: 'watch', kind: 'join', ref: 1 })

    network.goDown(sender.engine)
    sender.websock.broadcast('board', 'lost')
    network.goUp(sender.engine)

    t.match(await client.nextJson(), { $ended: 1, error: { statusCode: 503 } })
    await until(() => gaps.length > 0)
    t.equal(gaps.length, 1)
    t.strictSame(receiver.problems, [])
  })

  void t.test(`a revocation ${direction} waits for a node that is cut off`, async (t) => {
    const network = new MemoryNetwork()
    const receiver = await startNode(t, to.server, network)
    const sender = await startNode(t, from.server, network)
    await sender.websock.revoke('board')

    network.goDown(receiver.engine)

    await t.rejects(sender.websock.revoke('board'), {
      code: 'FST_WEBSOCK_UNCONFIRMED', message: /^These nodes have not confirmed/
    })
  })
}

async function startNode (t: Test, library: ServerLibrary, network: MemoryNetwork) {
  const engine = network.createEngine()
  const { app, problems } = await createNode(t, library, { engine })
  const watch = library.createProcedure().join({
    message: library.typed<string>(),
    async handler (_input, call) { await call.subscribe('board') }
  })
  app.get('/', { websocketHandler: { procedures: { watch } } })
  return { url: await listen(app), websock: app.websock, engine, problems }
}
