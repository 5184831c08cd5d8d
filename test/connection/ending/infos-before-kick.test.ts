// `ref.close` lets a connection handle the infos that precede it, and nothing else.
import root, { type Test } from 'tap'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { exactTest as test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { startManualRoute } from '../../helpers/manual-link.ts'
import { addressOf, startTwo } from '../../helpers/pubsub/cluster.ts'
import { wire } from '../../helpers/raw.ts'
import { gate, turns } from '../../helpers/until.ts'

const KICKED = 'close 4001'

void root.test('infos precede a kick, from this node and from another', async (t) => {
  const network = new MemoryNetwork()
  const nodes = await startTwo(t, () => network.createEngine())
  for (const { app } of nodes) {
    const client = await nodes[0].join('room')
    const ref = app.websock.ref(addressOf(client))
    t.strictSame([ref.post('one'), ref.post('two'), ref.close(4001)], [true, true, true])
    ref.post('too late')
    t.equal((await client.closed).code, 4001)
    t.strictSame(client.received.slice(1), ['info one', 'info two'])
  }
})

test('a kick admits what was published before it, and nothing after it', async (t, clock) => {
  const { ws, websock, outcome } = await start(t, clock)
  websock.publish('room', 'before')
  ws.ref.close(4001)
  websock.publish('room', 'after')
  t.equal(ws.post('after'), false)
  t.strictSame(await outcome(), ['text "before"', KICKED, 'terminate normal'])
})

for (const hasStarted of [false, true]) {
  test(`a kick does not wait for an async info (has started: ${hasStarted})`, async (t, clock) => {
    const { ws, release, outcome } = await start(t, clock)
    ws.post('slow')
    if (hasStarted) await turns()
    ws.post('last')
    ws.ref.close(4001)
    await turns()
    t.equal(ws.signal.aborted, true)
    release()
    t.strictSame(await outcome(), ['text "loading"', KICKED, 'terminate normal'])
  })
}

test('a kick keeps its code if its last info stops', async (t, clock) => {
  const { ws, outcome } = await start(t, clock)
  ws.post(() => ws.stop('normal'))
  ws.ref.close(4001)
  t.strictSame(await outcome(), [KICKED, 'terminate normal'])
})

/**
 * Connects a client. The info `slow` awaits `release`, and a function is called.
 * `outcome` resolves with the frames of the client, followed by the callbacks that have run.
 */
async function start (t: Test, clock: FrozenClock) {
  const calls: string[] = []
  const released = gate()
  const { client, ws } = await startManualRoute(t, {
    schema: { websocket: { receive: {}, send: {} } },
    websocketHandler: {
      init (_args, ws) { ws.subscribe('room') },
      handleIn () {},
      handleInfo (info: any, _state: unknown, ws: any) {
        if (typeof info === 'function') return info(ws)
        if (info !== 'slow') return ws.push(info)
        ws.send('loading')
        return released.opened.then(() => ws.push('secret'))
      },
      terminate ({ type }) { calls.push(`terminate ${type}`) }
    }
  })
  async function outcome (): Promise<string[]> {
    await clock.runUntil(() => calls.some((call) => call.startsWith('terminate')))
    await turns()
    return [...wire(client), ...calls]
  }
  return { ws, websock: ws.server.websock, release: released.open, outcome }
}
