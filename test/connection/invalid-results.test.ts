// Callbacks that return a bare value instead of a result, or a result that cannot be sent.
import t, { type Test } from 'tap'
import { typed } from '../../src/index.ts'
import { connect, connectAndSend } from '../helpers/client.ts'
import { procedure } from '../helpers/procedures/server.ts'
import { startUntyped, type UntypedRoute } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const bare = (): object => ({ event: 'lines' })

/** Returns the last sentence of the error that the route logs for this message. */
async function adviceOf (
  t: Test, websocketHandler: UntypedRoute['websocketHandler'], message: object
): Promise<string | undefined> {
  const websocket = { receive: typed(), send: typed() }
  const { url, logs } = await startUntyped(t, { schema: { websocket }, websocketHandler })
  await connectAndSend(t, url('/'), message)
  await until(() => logs.length > 0)
  t.equal(logs[0]?.err?.code, 'FST_WEBSOCK_INVALID_RESULT')
  return logs[0]?.err?.message.split('got an object with event. ')[1]
}

void t.test('a bare message is answered with ws.push(message)', async (t) => {
  const advice = 'To send a message, return ws.push(message)'
  const post: UntypedRoute['websocketHandler']['handleIn'] = (_message, _state, ws) => {
    ws.post('tick')
  }
  t.equal(await adviceOf(t, { handleIn: bare }, {}), advice)
  t.equal(await adviceOf(t, { handleIn: post, handleInfo: bare }, {}), advice)
})

void t.test('a `guard` with a bare value is told to return nothing, also for a call', async (t) => {
  const advice = 'To let a message pass, `guard` returns nothing. ' +
    'To reject it, return ws.push(…) or ws.stop()'
  const procedures = { get: procedure.query({ handler: bare }) }
  const handler = { guard: bare, handleIn () {}, procedures }
  t.equal(await adviceOf(t, handler, {}), advice)
  t.equal(await adviceOf(t, handler, { $call: 'get', ref: 1 }), advice)
})

void t.test('the function that app.websock.subscribe returns is no result', async (t) => {
  const { url, logs } = await startUntyped(t, {
    schema: { websocket: {} },
    websocketHandler: { handleIn: (_message, _state, ws) => ws.server.websock.subscribe('a', {}) }
  })
  const client = await connectAndSend(t, url('/'), 'subscribe')
  t.equal((await client.closed).code, 1011)
  t.strictSame(logs.map(({ err }) => err?.code), ['FST_WEBSOCK_INVALID_RESULT'])
})

const UNSENDABLE: Record<string, (ws: any, state: string) => unknown> = {
  'a message': (ws, state) => ws.push([{ title: 'first' }, {}], state),
  'a last message': (ws, state) => ws.stop('normal', 4000, {}, state),
  'a close code': (ws, state) => ws.stop('normal', 1005, undefined, state)
}

for (const [what, resultOf] of Object.entries(UNSENDABLE)) {
  for (const callback of ['init', 'async init']) {
    void t.test(`terminate gets the state if ${what} of ${callback} is unsendable`, async (t) => {
      const ends: unknown[] = []
      const lock = (_args: unknown, ws: unknown): unknown => resultOf(ws, 'locked')
      const send = { type: 'object', required: ['title'], properties: { title: {} } }
      const { app, url } = await startUntyped(t, {
        schema: { websocket: { send } },
        websocketHandler: {
          init: callback === 'init' ? lock : async (args, ws) => lock(args, ws),
          terminate ({ type }, state) { ends.push([type, state]) }
        }
      })
      const client = await connect(t, url('/'))
      t.equal((await client.closed).code, 1011)
      t.strictSame(client.received, [])
      const stats = () => app.websock.stats().routes['/']!
      await until(() => Object.keys(stats().closed).length > 0)
      t.strictSame(ends, [['error', 'locked']])
      t.strictSame(stats().connections, { opening: 0, open: 0, closing: 0 })
    })
  }
}
