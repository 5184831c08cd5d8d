import { once } from 'node:events'
import t from 'tap'
import type { Engine, EngineLog } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { connect } from '../../helpers/client.ts'
import { APPENDERS } from '../../helpers/procedures/appenders.ts'
import { HIDDEN } from '../../helpers/procedures/failures.ts'
import { lines, open, startRooms, takeRest, textsFor } from '../../helpers/procedures/rooms.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { openRaw, text, wire } from '../../helpers/raw.ts'
import { startRoute, type Teardown } from '../../helpers/server.ts'
import { gate, turns, until } from '../../helpers/until.ts'

/** Returns an engine that stores a message only after `confirm` has been called. */
function createSlowEngine () {
  const { opened, open: confirm } = gate()
  const inner = new MemoryNetwork({ log: true }).createEngine()
  const log = inner.log as Required<EngineLog>
  const seen = { appends: 0 }
  const appendOnce: EngineLog['appendOnce'] = async (...args) => {
    seen.appends++
    await opened
    return log.appendOnce(...args)
  }
  const engine: Engine = { ...inner, log: { ...log, appendOnce } }
  return { engine, confirm, isAppending: () => seen.appends > 0 }
}

async function startSlow (t: Teardown) {
  const slow = createSlowEngine()
  const rooms = await startRooms(t, { procedures: APPENDERS, websock: { engine: slow.engine } })
  await rooms.websock.engineReady()
  return { ...slow, ...rooms }
}

void t.test('sends the message to the appending connection too, with its position', async (t) => {
  const say = procedure.mutation({
    handler: (_input, call) => call.append(lines('a'), {}, { id: '1' })
  })
  const { peer } = await startRooms(t, { procedures: { say } })
  const { topics } = await open(peer, 'a')
  peer.call('say', 1)
  const messages = await takeRest(peer)
  const { result: position } = messages.find(({ $reply }) => $reply === 1)
  t.strictSame(messages.filter(({ $topic }) => $topic), [
    { $topic: topics[1], position, $message: {} }
  ])
})

void t.test('deduplicates by id', async (t) => {
  const { peer } = await startRooms(t, { procedures: APPENDERS })
  const joined = await open(peer, 'a')
  for (const ref of [1, 1, 2]) peer.call('awaiting', ref, `line ${ref}`)
  t.strictSame(textsFor(joined, await takeRest(peer)), ['line 1', 'line 2'])
})

for (const path of Object.keys(APPENDERS)) {
  void t.test(`${path}: the reply waits until the message is stored`, async (t) => {
    const { peer, confirm, isAppending } = await startSlow(t)
    peer.call(path, 1, 'hi')
    await until(isAppending)
    await turns()
    t.strictSame(peer.client.received, [])
    confirm()
    t.strictSame(await peer.next(), { $reply: 1 })
  })
}

void t.test('a client that half-closes its socket is not acknowledged early', async (t) => {
  const { engine, confirm, isAppending } = createSlowEngine()
  const say = procedure.mutation({
    async handler (_input, { ws }) {
      void ws.append(lines('a'), { text: 'hi' }, { id: '1' })
      await once(ws.signal, 'abort')
    }
  })
  const { server } = await startRooms(t, { procedures: { say }, websock: { engine } })
  const client = await openRaw(t, server.port, { allowHalfOpen: true })
  client.socket.end(text('{"$call":"say","ref":1}'))
  await until(isAppending)
  await turns()
  t.strictSame(wire(client), [])
  confirm()
  await client.ended
  t.equal(wire(client)[0], 'text {"$reply":1}')
})

void t.test('in a concurrent mutation it does not block other calls', async (t) => {
  const { peer, confirm } = await startSlow(t)
  peer.call('concurrent', 1, 'hi')
  t.strictSame(await peer.rest(), [])
  confirm()
  t.equal((await peer.next()).$reply, 1)
})

void t.test('delays the result, but not ws.send, on a route without procedures', async (t) => {
  const { engine, confirm, isAppending } = createSlowEngine()
  const server = await startRoute(t, {
    handleIn (_message, _state, ws) {
      void ws.append(lines('a'), { text: 'hi' }, { id: '1' })
      ws.send('sent')
      return ws.push('stored')
    }
  }, {}, { websock: { engine } })
  const client = await connect(t, server.url('/'))
  t.equal(await client.ask('go'), 'sent')
  await until(isAppending)
  await turns()
  t.strictSame(client.received, ['sent'])
  confirm()
  t.equal(await client.next(), 'stored')
})

void t.test('throws a coded error on an engine without history', async (t) => {
  const engine = new MemoryNetwork().createEngine()
  const { peer, logs } = await startRooms(t, { procedures: APPENDERS, websock: { engine } })
  t.strictSame((await peer.ask('hasty', 'hi')).error, HIDDEN)
  t.equal(logs.at(-1)?.err?.code, 'FST_WEBSOCK_NO_HISTORY')
})

void t.test('throws for a topic without keep', async (t) => {
  const say = procedure.mutation({
    handler: (_input, call) => call.append('plain', {}, { id: '1' })
  })
  const { peer, logs } = await startRooms(t, { procedures: { say } })
  t.strictSame((await peer.ask('say')).error, HIDDEN)
  t.match(logs[0]?.err, { code: 'FST_WEBSOCK_KEPT_TOPIC', message: /create it with/ })
})
