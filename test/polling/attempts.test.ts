// Which transport each attempt of `withPolling` uses, and what `connect` counts as a failure.
import { once } from 'node:events'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import type { WebSocketConstructor } from '../../src/client/index.ts'
import { PollingWebSocket, withPolling } from '../../src/client/polling/index.ts'
import { dial, startPolling } from '../helpers/polling/server.ts'
import { echo, startServer, type TestServer } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'
import { Proxy } from './proxy.ts'

/** Like the class of a browser, it does not reveal why an upgrade has failed. */
class BrowserWebSocket extends WebSocket {
  override emit (name: string, ...args: unknown[]): boolean {
    return name === 'error' ? super.emit(name, new Error()) : super.emit(name, ...args)
  }
}

/** Starts a server whose hook gets the number of each upgrade, and may return a status for it. */
function startWithHook (
  t: Test, hook: (number: number) => Promise<number | undefined>
): Promise<TestServer> {
  let count = 0
  return startServer(t, (app) => {
    app.get('/', {
      async onRequest (_request, reply) {
        const status = await hook(++count)
        if (status !== undefined) return reply.code(status).send()
      },
      websocketHandler: echo
    })
  }, { websock: { longPolling: true } })
}

const attemptsAt = ({ seen }: Proxy): string[] =>
  seen.filter((each) => /^(upgrade|open)/.test(each))

for (const [Class, status] of [
  [WebSocket, 500], [WebSocket, 503], [WebSocket, 429], [BrowserWebSocket, 503]
] as Array<[WebSocketConstructor, number]>) {
  void t.test(`stays on WebSockets after one ${status}, with ${Class.name}`, async (t) => {
    const { url } = await startWithHook(t, async (number) => number === 1 ? status : undefined)
    const Socket = withPolling(Class)
    await dial(t, url('/'), Socket).opened()
    t.equal(Socket.transport, 'websocket')
  })
}

void t.test('the second WebSocket gets a new URL, and does not count for giveUp', async (t) => {
  const proxy = await Proxy.start(t, (await startPolling(t)).port)
  let tickets = 0
  const url = (): string => `${proxy.url}/?ticket=${++tickets}`
  const { codes, opened } = dial(t, url, withPolling(BrowserWebSocket), { giveUp: { attempts: 2 } })
  await opened()
  t.strictSame(attemptsAt(proxy), ['upgrade', 'upgrade', 'open /?ticket=3'])
  t.strictSame(codes, [1006])
})

void t.test('does not wait twice for a proxy that never answers the upgrade', async (t) => {
  const proxy = await Proxy.start(t, (await startPolling(t)).port)
  proxy.upgrades = 'never answer'
  const Socket = withPolling(BrowserWebSocket)
  const { client } = dial(t, proxy.url, Socket, { connectTimeoutMs: 20, giveUp: { attempts: 1 } })
  await until(() => client.getSnapshot().status === 'closed')
  const next = new Socket(proxy.url)
  t.teardown(() => next.close())
  t.equal(Socket.transport, 'polling')
})

for (const fault of ['lose the request', 'time out'] as const) {
  void t.test(`a client that needs polling polls in every attempt after: ${fault}`, async (t) => {
    const { app, port } = await startPolling(t)
    const proxy = await Proxy.start(t, port)
    const { codes, opened } = dial(t, proxy.url, withPolling(WebSocket))
    await opened()
    codes.length = 0
    proxy.seen.length = 0
    let failures = 3
    proxy.chooseFault = (command) => command === 'open' && failures-- > 0 ? fault : undefined
    for (const { ref } of app.websock.connections) ref.close(3000)
    await until(() => codes.length > 0)
    await opened()
    t.strictSame(codes, [3000, 1006, 1006, 1006])
    t.strictSame(attemptsAt(proxy), Array(4).fill(['upgrade', 'open /']).flat())
  })
}

void t.test('a client that needs polling polls in every attempt after a 503', async (t) => {
  const { app, port } = await startWithHook(t, async (number) => {
    return number === 2 || number === 3 ? 503 : undefined
  })
  const proxy = await Proxy.start(t, port)
  const { codes, opened } = dial(t, proxy.url, withPolling(WebSocket))
  await opened()
  codes.length = 0
  proxy.seen.length = 0
  for (const { ref } of app.websock.connections) ref.close(3000)
  await until(() => codes.length > 0)
  await opened()
  t.strictSame(codes, [3000, 1006, 1006])
  t.strictSame(attemptsAt(proxy), Array(3).fill(['upgrade', 'open /']).flat())
})

void t.test('the state has the HTTP status of a rejection over either transport', async (t) => {
  const { url } = await startWithHook(t, async () => 401)
  const Socket = withPolling(WebSocket)
  const { client } = dial(t, url('/'), Socket)
  const ends = new Set<string>()
  client.subscribe((state) => {
    if (state.status !== 'waiting') return
    ends.add([Socket.transport, state.code, state.reason, state.httpStatus].join())
  })
  await until(() => ends.size >= 2)
  t.strictSame([...ends], ['websocket,1006,failed,401', 'polling,1006,,401'])
})

void t.test('the error of a request names the status of a rejected polling attempt', async (t) => {
  const { url } = await startWithHook(t, async () => 401)
  const { client } = dial(t, url('/'), PollingWebSocket, { giveUp: { attempts: 1 } })
  await t.rejects(client.request({}), { message: /HTTP status 401/ })
})

for (const [name, createClass] of Object.entries({
  polling: () => PollingWebSocket,
  'a WebSocket with a fallback': () => withPolling(WebSocket)
})) {
  void t.test(`close keeps its code during the handshake of ${name}`, async (t) => {
    const [entered, hook] = [gate(), gate()]
    const { url } = await startWithHook(t, async () => {
      entered.open()
      await hook.opened
      return undefined
    })
    const { client, codes } = dial(t, url('/'), createClass())
    await entered.opened
    client.close(4000, 'bye')
    hook.open()
    await turns()
    t.strictSame(client.getSnapshot(), { status: 'closed', code: 4000, reason: 'bye' })
    t.strictSame(codes, [4000])
  })
}

void t.test('an attempt that is abandoned during a slow hook does not open', async (t) => {
  const hook = gate()
  let isInHook = false
  const { app, url } = await startWithHook(t, async () => {
    isInHook = true
    await hook.opened
    return undefined
  })
  t.teardown(hook.open)
  let isAborted = false
  app.server.once('connection', (socket) => socket.on('close', () => { isAborted = true }))
  const { client } = dial(t, url('/'), PollingWebSocket)
  await until(() => isInHook)
  client.close()
  await until(() => isAborted)
  await turns()
  hook.open()
  await dial(t, url('/'), PollingWebSocket).opened()
  t.equal(app.websock.stats().routes['/']?.accepted, 1)
})

void t.test('leaves the methods of a socket alone, which may be spies', async (t) => {
  const { url } = await startPolling(t)
  const close = t.captureFn(WebSocket.prototype.close)
  class SpiedWebSocket extends WebSocket {
    override close = close
  }
  const socket = new (withPolling(SpiedWebSocket))(url('/')) as unknown as WebSocket
  await once(socket, 'open')
  t.equal(socket.close, close)
  socket.close()
})
