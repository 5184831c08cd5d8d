import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { connectPeer, procedure, start } from '../../helpers/procedures/server.ts'
import { gate, until } from '../../helpers/until.ts'

/** How many connections run `handleGap` at a time. */
const GAP_SLOTS = 50

test('a join that may have missed a revocation does not wait for handleGap', async (t, clock) => {
  const reloaded = gate()
  let reloading = 0
  const watch = procedure.join({ handler: (_input, { revokeOn }) => revokeOn('access') })
  const network = new MemoryNetwork()
  const { server, peer, websock } = await start(t, { watch }, {
    websock: { engine: network.createEngine() },
    handler: {
      init (_args, ws) {
        ws.subscribe('news')
        return ws.ok({})
      },
      async handleGap () {
        reloading++
        await reloaded.opened
      }
    }
  })
  for (let count = 1; count < GAP_SLOTS; count++) await connectPeer(t, server)
  await clock.runUntil(() => websock.ready())
  await peer.enter('watch', 1)

  network.goDown()
  network.goUp()
  await until(() => reloading === GAP_SLOTS)
  t.equal(websock.stats().subscriptions, GAP_SLOTS, 'the join has ended')
  reloaded.open()
  t.strictSame(await peer.rest(), ['1 ended 503'])
})
