// `request.ip` after the client has left. No logger reads it first, because the level is `warn`.
import type { FastifyRequest } from 'fastify'
import t from 'tap'
import { connect } from '../helpers/client.ts'
import { connectRaw, handshake, openRaw } from '../helpers/raw.ts'
import { startRoute, startServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const ADDRESS = '127.0.0.1'

async function addressAfterClose (request: FastifyRequest): Promise<string> {
  await until(() => request.socket.destroyed)
  return request.ip
}

void t.test('terminate has the address after a reset', async (t) => {
  const addresses: string[] = []
  const { port } = await startRoute(t, {
    init: ({ request }, ws) => ws.ok({ request }),
    terminate (_reason, { request }) { addresses.push(request.ip) }
  })
  const client = await openRaw(t, port)
  client.socket.resetAndDestroy()
  await until(() => addresses.length > 0)
  t.strictSame(addresses, [ADDRESS])
})

const CLIENTS = {
  'a direct client': { address: ADDRESS, headers: {}, fastify: {} },
  'a client behind a proxy': {
    address: '192.0.2.9',
    headers: { 'x-forwarded-for': '192.0.2.9' },
    fastify: { trustProxy: ADDRESS }
  }
}

for (const [title, { address, headers, fastify }] of Object.entries(CLIENTS)) {
  void t.test(`a blocklist in an async init rejects ${title} that sends and leaves`, async (t) => {
    const events: string[] = []
    const { url } = await startRoute(t, {
      async init ({ request }, ws) {
        if (await addressAfterClose(request) !== address) return ws.ok(undefined)
        events.push('blocked')
        return ws.stop('normal', [4403, 'blocked'])
      },
      handleIn () { events.push('saved') },
      terminate () { events.push('terminated') }
    }, {}, { fastify })
    const client = await connect(t, url('/'), { headers })
    client.send('a reading')
    client.close(1000)
    await until(() => events.includes('terminated'))
    t.strictSame(events, ['blocked', 'terminated'])
  })
}

void t.test('a hook has the address if the client leaves while it runs', async (t) => {
  const requests: FastifyRequest[] = []
  const addresses: string[] = []
  const { port } = await startServer(t, (app) => {
    app.addHook('onRequest', async (request) => {
      requests.push(request)
      addresses.push(await addressAfterClose(request))
    })
    app.get('/', { websocketHandler: { handleIn () {} } })
  })
  const client = (await connectRaw(t, port)).write(handshake('/'))
  await until(() => requests.length > 0)
  client.socket.resetAndDestroy()
  await until(() => addresses.length > 0)
  t.strictSame(addresses, [ADDRESS])
})

void t.test('a route with `websocket: true` has the address when its socket closes', async (t) => {
  const addresses: string[] = []
  const { port } = await startServer(t, (app) => {
    app.get('/', { websocket: true }, (socket, request) => {
      socket.on('close', () => addresses.push(request.ip))
    })
  })
  const client = await openRaw(t, port)
  client.socket.resetAndDestroy()
  await until(() => addresses.length > 0)
  t.strictSame(addresses, [ADDRESS])
})

void t.test("the app's own getter of the address may depend on a hook", async (t) => {
  const { url } = await startServer(t, (app) => {
    app.server.on('connection', (socket) => Object.defineProperty(socket, 'remoteAddress', {
      get () { return this.proxyHeader.source }
    }))
    app.addHook('onRequest', async ({ socket }) => {
      Object.assign(socket, { proxyHeader: { source: '192.0.2.9' } })
    })
    app.get('/', { websocketHandler: { init: ({ request }, ws) => ws.push(request.ip) } })
  })
  t.equal(await (await connect(t, url('/'))).next(), '192.0.2.9')
})

void t.test('a client is admitted although `request.ip` throws', async (t) => {
  const trustProxy = (): boolean => { throw new Error('not an address') }
  const { url } = await startRoute(t, {
    init: (_args, ws) => ws.push('welcome')
  }, {}, { fastify: { trustProxy } })
  const client = await connect(t, url('/'), { headers: { 'x-forwarded-for': 'unknown' } })
  t.equal(await client.next(), 'welcome')
})
