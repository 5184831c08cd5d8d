// `ref.close` lets a connection handle the infos that precede it, and nothing else.
import { once } from 'node:events'
import root, { type Test } from 'tap'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { addressOf, startTwo } from '../helpers/cluster.ts'
import { connectManually } from '../helpers/manual-link.ts'
import { closeFrame, frame, text, wire } from '../helpers/raw.ts'
import { startUntyped } from '../helpers/server.ts'
import { gate, turns } from '../helpers/until.ts'
import { procedure } from '../procedures/server.ts'
import { exactTest as test, type FrozenClock } from '../pubsub/frozen-clock.ts'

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
  test(`only infos run while a kick waits (first has started: ${hasStarted})`, async (t, clock) => {
    const { ws, websock, client, release, outcome } = await start(t, clock)
    const sendAll = () => client.send(Buffer.concat([
      text('"message"'), text('{"$call":"write","ref":1}'), frame(10, 'pong')
    ]))
    ws.post('slow')
    if (hasStarted) {
      await turns()
      await sendAll()
    }
    ws.post('last')
    ws.ref.close(4001)
    await turns()
    await sendAll()
    websock.broadcast('room', 'secret')
    release()
    t.strictSame(await outcome(), ['text "slow"', 'text "last"', KICKED, 'terminate normal'])
  })
}

test('a kick ends tasks and calls before it waits for an info', async (t, clock) => {
  const { ws, client, logs, release, outcome } = await start(t, clock)
  // The second call waits for the slot of the first.
  for (const ref of [1, 2]) await client.send(text(`{"$call":"hold","ref":${ref}}`))
  let signal: AbortSignal | undefined
  ws.run((own: AbortSignal) => {
    signal = own
    return once(own, 'abort')
  })
  ws.post('slow')
  ws.ref.close(4001)
  await turns()
  t.equal(signal?.aborted, true)
  await t.rejects(ws.ask({}), { code: 'FST_WEBSOCK_NO_ANSWER' })
  release()
  const events = (await outcome()).filter((event) => !event.includes('"$reply":1'))
  t.strictSame(events, ['text "slow"', KICKED, 'hold', 'terminate normal'])
  await clock.runUntil(() => logs.some(({ code }) => code === 4001))
  t.equal(logs.find(({ code }) => code === 4001)?.messagesUnhandled, 1)
})

test('a kick waits for an info for one second at most', async (t, clock) => {
  const { ws, client, release, outcome } = await start(t, clock)
  ws.post('slow')
  ws.post('last')
  ws.ref.close(4001)
  await clock.advance(900)
  ws.ref.close(4002)
  t.strictSame(wire(client), [])
  await clock.runUntil(() => ws.signal.aborted, 200)
  release()
  t.strictSame(await outcome(), [KICKED, 'terminate normal'])
})

test("a kick does not wait for the callback of a client's message", async (t, clock) => {
  const { ws, client, release, outcome } = await start(t, clock)
  await client.send(text('"slow"'))
  ws.post('notice')
  ws.ref.close(4001)
  await turns()
  t.equal(ws.signal.aborted, true)
  release()
  t.strictSame(await outcome(), [KICKED, 'handleIn slow', 'terminate normal'])
})

const INTERRUPTIONS: Record<string, (ws: any, client: any) => unknown> = {
  'ws.close': (ws) => ws.close(),
  'an error': (ws) => ws.send(1n),
  'a shutdown': (ws) => { void ws.server.websock.drain() },
  'ref.replace': (ws) => { void ws.ref.replace() },
  "the client's FIN": (_ws, client) => { client.socket.end() },
  "the client's close frame": (_ws, client) => client.send(closeFrame(4001))
}

for (const [name, interrupt] of Object.entries(INTERRUPTIONS)) {
  test(`a kick that waits for an info stays a kick after ${name}`, async (t, clock) => {
    const { ws, client, release, outcome } = await start(t, clock)
    ws.post('slow')
    ws.ref.close(4001)
    await turns()
    await interrupt(ws, client)
    await clock.runUntil(() => ws.signal.aborted, 1_100)
    release()
    t.strictSame(await outcome(), [KICKED, 'terminate normal'])
  })
}

/**
 * Connects a client. The info `slow` and messages await `release`, and `hold` its abort.
 * `outcome` resolves with the frames of the client, followed by the callbacks that have run.
 */
async function start (t: Test, clock: FrozenClock) {
  let ws: any
  const calls: string[] = []
  const released = gate()
  const record = (name: string) => () => { calls.push(name) }
  const { app, logs } = await startUntyped(t, {
    schema: { websocket: { receive: {}, send: {} } },
    websocketOptions: { maxConcurrentCalls: 1 },
    websocketHandler: {
      init (_args, context) {
        ws = context
        ws.subscribe('room')
      },
      handleIn (message) {
        calls.push(`handleIn ${message}`)
        return released.opened
      },
      handleControl: record('handleControl'),
      handleInfo: (info: string) =>
        info === 'slow' ? released.opened.then(() => ws.push(info)) : ws.push(info),
      procedures: {
        write: procedure.mutation({ handler: record('write') }),
        hold: procedure.mutation({
          concurrent: true,
          handler (_input, { signal }) {
            calls.push('hold')
            return once(signal, 'abort').then(() => {})
          }
        })
      },
      terminate ({ type }) { calls.push(`terminate ${type}`) }
    }
  }, { level: 'info' })
  const client = await connectManually(t, app)
  async function outcome (): Promise<string[]> {
    await clock.runUntil(() => calls.some((call) => call.startsWith('terminate')))
    await turns()
    return [...wire(client), ...calls]
  }
  return { ws, websock: ws.server.websock, client, logs, release: released.open, outcome }
}
