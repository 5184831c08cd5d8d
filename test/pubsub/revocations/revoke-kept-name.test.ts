import t, { type Test } from 'tap'
import { topic, typed } from '../../../src/index.ts'
import { messagesOf, procedure, start } from '../../helpers/procedures/server.ts'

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

const PREPARATIONS: Record<string, (call: any) => unknown> = {
  'only follows': () => {},
  'also tracks presence under that name': (call) => call.track(NAME, 'ann'),
  'has called revokeOn': (call) => call.revokeOn(NAME),
  'has a listener on the server beside it': (call) => { call.server.websock.subscribe(NAME, {}) }
}

for (const [name, prepare] of Object.entries(PREPARATIONS)) {
  void t.test(`revoke ends the join of a kept topic that ${name}`, async (t) => {
    const { peer, logs, websock } = await join(t, prepare)
    await websock.revoke(NAME)
    await websock.revoke(NAME)
    await websock.broadcast(history, { text: 'after' })
    t.strictSame(await peer.rest(), ['1 ended 403'])
    t.strictSame(messagesOf(logs), [])
  })
}

void t.test('revoke accepts the kept topic itself', async (t) => {
  const { peer, websock } = await join(t)
  await websock.revoke(history)
  t.strictSame(await peer.rest(), ['1 ended 403'])
})
