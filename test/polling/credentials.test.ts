import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { PollingWebSocket, withPolling } from '../../src/client/polling/index.ts'
import { dial, startPolling } from '../helpers/polling/server.ts'
import { until } from '../helpers/until.ts'
import { Proxy } from './proxy.ts'

/** Starts a server behind a proxy, and records the `Authorization` header of each connection. */
async function start (t: Test): Promise<{ proxy: Proxy, seen: unknown[] }> {
  const seen: unknown[] = []
  const { port } = await startPolling(t, {
    init: ({ headers }) => { seen.push(headers.authorization) }
  })
  return { proxy: await Proxy.start(t, port), seen }
}

void t.test('sends the headers with every request', async (t) => {
  const { proxy, seen } = await start(t)
  const fetches = t.capture(globalThis, 'fetch', fetch)
  const headers = { Authorization: 'Bearer secret', Accept: 'text/html' }
  const { client, opened } = dial(t, proxy.url, withPolling(WebSocket, { headers }))
  await opened()
  client.send('one')
  await until(() => ['probe /', 'poll /', 'send /'].every((each) => proxy.seen.includes(each)))
  t.strictSame(seen, ['Bearer secret'])
  const sent = fetches().map(({ args }) => new Headers(args[1]?.headers).get('authorization'))
  t.strictSame([...new Set(sent)], ['Bearer secret'])
})

void t.test('reads the headers again for each attempt, and prefers them to the URL', async (t) => {
  const { proxy, seen } = await start(t)
  const headers = { authorization: '' }
  for (const token of ['one', 'two']) {
    headers.authorization = token
    const socket = new PollingWebSocket(proxy.url.replace('//', '//ann:pass@'), [], { headers })
    await until(() => socket.readyState === 1)
    socket.close()
  }
  t.strictSame(seen, ['one', 'two'])
})

void t.test('sends the credentials of a URL as a WebSocket does', async (t) => {
  const { proxy, seen } = await start(t)
  proxy.upgrades = 'pass'
  for (const credentials of ['ann:secret', 'ann', ':x', 'a%40b:p@ss:%C3%BC', 'jörg:100%']) {
    const url = `${proxy.url.replace('//', `//${credentials}@`)}/?mail=a@b`
    await dial(t, url, WebSocket).opened()
    await dial(t, url, PollingWebSocket).opened()
    const [overWebSocket, overPolling] = seen.splice(0)
    t.match(overPolling, /^Basic /)
    t.equal(overPolling, overWebSocket, credentials)
  }
})

void t.test('throws for headers that fetch cannot send', async (t) => {
  for (const [headers, message] of [
    [{ 'a b': 'x' }, /header named "a b"/],
    [{ Connection: 'upgrade' }, /header named "Connection"/],
    [{ token: 'a\nb' }, /"token" must be a string/],
    [{ token: undefined }, /"token" must be a string/],
    [new Headers({ token: 'x' }), /plain object/],
    [() => ({}), /plain object/]
  ] as const) {
    t.throws(() => withPolling(WebSocket, { headers: headers as never }), message)
  }
})
