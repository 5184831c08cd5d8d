import t from 'tap'
import { ask, connect } from '../helpers/client.ts'
import { connectRaw } from '../helpers/raw.ts'
import { echo as websocketHandler, startServer } from '../helpers/server.ts'
import { gate } from '../helpers/until.ts'

const echo = { websocketHandler }
const plain = (): string => 'plain'

void t.test('a route works with every form of declaration', async (t) => {
  const server = await startServer(t, async (app) => {
    app.get('/get', { ...echo })
    for (const route of [
      { method: 'GET', url: '/route' }, { method: 'get', url: '/lower' },
      { method: ['GET'], path: '/path-and-list' }, { method: ['GET', 'HEAD'], url: '/list' }
    ]) app.route({ ...route, ...echo } as never)
    app.get('/:wild/*', { ...echo })
    app.get('/chain/1', { ...echo }).get('/chain/2', { ...echo })
    await app.register(async (child) => {
      const inner = async (inner: any): Promise<void> => { inner.get('/inner', { ...echo }) }
      await child.register(inner, { prefix: '/more' })
    }, { prefix: '/late' })
  })
  for (const path of [
    '/get', '/route', '/lower', '/path-and-list', '/list', '/any/where', '/chain/2',
    '/late/more/inner'
  ]) {
    t.equal(await ask(t, server.url(path), 'hi'), 'hi', path)
    const answer = await fetch(server.http(path))
    t.match([answer.status, answer.headers.get('upgrade'), await answer.json()], [
      426, 'websocket', { code: 'FST_WEBSOCK_UPGRADE_REQUIRED' }
    ], path)
  }
})

void t.test('plain routes are unchanged', async (t) => {
  const server = await startServer(t, (app) => {
    app.get('/plain', plain)
    app.post('/plain', async (request) => request.body)
    app.get('/slow', { handlerTimeout: 30 }, async (request) => {
      await new Promise((resolve) => request.signal.addEventListener('abort', resolve))
    })
    app.get('/ws', { ...echo })
  })
  const client = await connectRaw(t, server.port)
  for (const [at, path] of ['/plain', '/nothing', '/plain'].entries()) {
    client.write(`GET ${path} HTTP/1.1\r\nHost: x\r\n\r\n`)
    await client.until(({ text }) => text.split('HTTP/1.1 ').length === at + 2 &&
      /(plain|"statusCode":404})$/.test(text))
  }
  const statuses = [...client.text.matchAll(/HTTP\/1\.1 (\d+)/g)].map(([, status]) => status)
  t.strictSame(statuses, ['200', '404', '200'], 'over one connection')
  const head = await fetch(server.http('/plain'), { method: 'HEAD' })
  const { headers } = head
  t.equal(head.status, 200)
  t.equal(headers.get('content-length'), '5')
  t.equal(headers.get('upgrade'), null)
  const body = new Blob(['{"a":1}'], { type: 'application/json' })
  const post = await fetch(server.http('/plain'), { method: 'POST', body })
  t.strictSame(await post.json(), { a: 1 })
  t.equal((await fetch(server.http('/slow'))).status, 503, 'handlerTimeout')
})

void t.test('an app counts its connections, and closes those of a route', async (t) => {
  const { opened: released, open: release } = gate()
  const server = await startServer(t, (app) => {
    const websocketHandler = {
      init: (_args: unknown, ws: any) => ws.push(ws.id),
      handleInfo: (_info: unknown, _state: unknown, ws: any) => ws.stop('normal', [4001, 'kicked']),
      // Closing connections are not counted, even while `terminate` is running.
      terminate: async () => await released
    }
    app.get('/rooms/:room', { websocketHandler })
    app.register(async (scope) => { scope.get('/chat', { websocketHandler }) }, { prefix: '/v2' })
    app.get('/count', () => ({
      size: app.websock.connections.size,
      routes: app.websock.connections.countByRoute()
    }))
    app.post('/kick', () => {
      let kicked = 0
      for (const { route, ref } of app.websock.connections) {
        if (route === '/rooms/:room' && ref.post('kick')) kicked++
      }
      return { kicked }
    })
  })
  const count = async (): Promise<unknown> => await (await fetch(server.http('/count'))).json()
  t.strictSame(await count(), { size: 0, routes: {} })
  const clients = []
  const ids: string[] = []
  for (const path of ['/rooms/1', '/v2/chat', '/rooms/2', '/rooms/1']) {
    const client = await connect(t, server.url(path))
    clients.push(client)
    ids.push(String(await client.next()))
  }
  t.strictSame(await count(), { size: 4, routes: { '/rooms/:room': 3, '/v2/chat': 1 } })
  const listed = [...server.app.websock.connections].map(({ id, ref }) => [id, ref.address])
  t.strictSame(listed, ids.map((id) => [id, id]), 'in the order of their upgrades')
  t.strictSame(await (await fetch(server.http('/kick'), { method: 'POST' })).json(), { kicked: 3 })
  for (const i of [0, 2, 3]) {
    t.strictSame(await clients[i]?.closed, { code: 4001, reason: 'kicked' })
  }
  t.strictSame(await count(), { size: 1, routes: { '/v2/chat': 1 } })
  clients[1]?.close()
  await clients[1]?.closed
  t.strictSame(await count(), { size: 0, routes: {} })
  release()
})
