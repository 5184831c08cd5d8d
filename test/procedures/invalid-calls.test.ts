import { once } from 'node:events'
import t from 'tap'
import { aborted, brief, procedure, start, statusError } from '../helpers/procedures/server.ts'
import { until } from '../helpers/until.ts'

const open = procedure.join({
  input: { type: 'string', maxLength: 8 },
  message: { type: 'string' },
  handler: (room, call) => call.subscribe(room)
})

void t.test('an invalid join replaces the join with its ref', async (t) => {
  const { peer, websock } = await start(t, { open })
  t.equal(brief(await peer.enter('open', 1, 'lobby')), '1 ok')
  t.equal(brief(await peer.enter('open', 1, 'a name that is too long')), '1 400')

  websock.broadcast('lobby', 'hello')
  t.strictSame(await peer.rest(), [])
})

void t.test('an error of handleInvalid becomes the reply to the call', async (t) => {
  const errors = [statusError(422), new Error('a bug')]
  const handleInvalid = (): never => { throw errors.shift() }
  const { peer, logs } = await start(t, { open }, { handler: { handleInvalid } })
  peer.call('missing', 1)
  peer.call('missing', 2)

  t.strictSame(await peer.rest(), ['1 422', '2 500'])
  t.strictSame(logs.filter(({ level }) => level >= 50).map(({ err }) => err?.message), ['a bug'])
})

void t.test('does not log that a disconnect has aborted handleInvalid', async (t) => {
  const events = new EventTarget()
  let isTerminated = false
  const handler = {
    async handleInvalid (_problem: unknown, _state: unknown, ws: { signal: AbortSignal }) {
      events.dispatchEvent(new Event('started'))
      await aborted(ws.signal)
      ws.signal.throwIfAborted()
    },
    terminate () { isTerminated = true }
  }
  const { peer, logs } = await start(t, { open }, { handler })
  const started = once(events, 'started')
  peer.call('missing', 1)
  await started

  peer.client.socket.close()
  await until(() => isTerminated)
  t.strictSame(logs.filter(({ level }) => level >= 50), [])
})
