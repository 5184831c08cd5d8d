import t, { type Test } from 'tap'
import { aborted, procedure, start, type RouteSpec } from '../helpers/procedures/server.ts'
import { gate, turns, until } from '../helpers/until.ts'

type Middleware = (input: unknown, call: any) => unknown

/** Starts a route whose procedure `write` has this middleware, and counts its handler's calls. */
async function startWrite (t: Test, middleware: Middleware, options: object, spec: RouteSpec = {}) {
  let writes = 0
  const ended = gate()
  const write = procedure.use(middleware).mutation({ ...options, handler: () => ++writes })
  const handler = { ...spec.handler, terminate: ended.open }
  const { peer, logs } = await start(t, { write }, { ...spec, handler, level: 'info' })
  const outcome = async () => {
    await ended.opened
    const isClose = (entry: object): boolean => 'messagesReceived' in entry
    await until(() => logs.some(isClose))
    const problems = logs.filter(({ level }) => level >= 40)
    return { writes, unhandled: logs.find(isClose)?.messagesUnhandled ?? 0, problems }
  }
  return { peer, outcome }
}

const REJECTED = { writes: 0, unhandled: 1, problems: [] }
const WRITTEN = { writes: 1, unhandled: 0, problems: [] }

const CLOSING: Record<string, Middleware> = {
  'ws.close': (_input, call) => call.ws.close(4001),
  'ws.close after a lookup': async (_input, { ws }) => {
    await turns()
    ws.close(4001)
  },
  'ws.ref.close': (_input, call) => { call.ws.ref.close(4001) }
}

for (const concurrent of [false, true]) {
  const kind = concurrent ? 'a concurrent mutation' : 'a mutation'

  for (const [name, middleware] of Object.entries(CLOSING)) {
    void t.test(`a middleware rejects ${kind} with ${name}`, async (t) => {
      const { peer, outcome } = await startWrite(t, middleware, { concurrent })
      peer.call('write', 1)
      t.equal((await peer.client.closed).code, 4001)
      t.strictSame(peer.client.received, [])
      t.strictSame(await outcome(), REJECTED)
    })
  }

  void t.test(`a middleware rejects ${kind} whose client has disconnected`, async (t) => {
    const { peer, outcome } = await startWrite(t, async (_input, { ws }) => {
      await aborted(ws.signal)
      ws.close(4001)
    }, { concurrent })
    peer.call('write', 1)
    peer.client.close()
    t.strictSame(await outcome(), REJECTED)
  })

  void t.test(`${kind} is written if the token expires during its middleware`, async (t) => {
    const { peer, outcome } = await startWrite(t, async (_input, { ws }) => {
      // With a stopped clock, because a past time would reject the call.
      const now = Date.now()
      const clock = t.capture(Date, 'now', () => now)
      ws.closeAt(now + 1, 3000)
      clock.restore()
      await aborted(ws.signal)
    }, { concurrent })
    peer.call('write', 1)
    t.equal((await peer.client.closed).code, 3000)
    t.strictSame(await outcome(), WRITTEN)
  })
}

const LOGOUTS: Record<string, (ws: any) => unknown> = {
  'ws.stop': (ws) => ws.stop(),
  'ws.close': (ws) => ws.close(4001),
  'ref.close': (ws) => { ws.ref.close(4001) }
}

for (const [name, logOut] of Object.entries(LOGOUTS)) {
  void t.test(`a later logout with ${name} does not cost a running mutation`, async (t) => {
    const { peer, outcome } = await startWrite(t, (_input, call) => aborted(call.signal), {
      concurrent: true
    }, {
      schemas: { receive: { type: 'object' } },
      handler: { handleIn: (_message, _state, ws) => logOut(ws) }
    })
    peer.call('write', 1)
    peer.send({ type: 'logout' })
    t.strictSame(await outcome(), WRITTEN)
  })
}

void t.test("a middleware may close all of its user's connections by their refs", async (t) => {
  const { peer, outcome } = await startWrite(t, (_input, { server }) => {
    for (const { ref } of server.websock.connections) ref.close(4001)
  }, {})
  t.strictSame(await peer.ask('write'), { $reply: 'write', result: 1 })
  t.strictSame(await outcome(), WRITTEN)
})
