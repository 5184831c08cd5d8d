import t, { type Test } from 'tap'
import { topic, typed } from '../../src/index.ts'
import { messagesOf, procedure, start } from '../procedures/server.ts'

const NAME = 'room lobby'
const history = topic(NAME, { keep: { messages: 10, ms: 60_000 } })

/** Joins a room with history, whose join first makes the given call. */
async function join (t: Test, prepare: (call: any) => unknown = () => {}) {
  const room = procedure.join({
    message: typed(),
    async handler (_input, call) {
      await prepare(call)
      await call.follow(history)
    }
  })
  const started = await start(t, { room })
  await started.peer.enter('room', 1)
  return started
}

const UNREVOKABLE: Record<string, (call: any) => unknown> = {
  'only follows': () => {},
  'also tracks presence under that name': (call) => call.track(NAME, 'ann'),
  'has a listener on the server beside it': (call) => { call.server.websock.subscribe(NAME, {}) }
}

for (const [name, prepare] of Object.entries(UNREVOKABLE)) {
  void t.test(`revoke warns once if the join of a kept topic ${name}`, async (t) => {
    const { peer, logs, websock } = await join(t, prepare)
    await websock.revoke(NAME)
    await websock.revoke(NAME)
    t.strictSame(await peer.rest(), [])
    t.equal(logs.length, 1)
    t.match(logs[0], { level: 40, topic: NAME, msg: /removes none of its followers/ })
  })
}

void t.test('revoke ends a join that has called revokeOn, and does not warn', async (t) => {
  const { peer, logs, websock } = await join(t, (call) => call.revokeOn(NAME))
  await websock.revoke(NAME)
  await websock.revoke(NAME)
  t.strictSame(await peer.rest(), ['1 ended 403'])
  t.strictSame(messagesOf(logs), [])
})

void t.test('revoke does not warn when the last follower has left', async (t) => {
  const { peer, logs, websock } = await join(t)
  peer.leave(1)
  await peer.rest()
  await websock.revoke(NAME)
  t.strictSame(messagesOf(logs), [])
})
