import { once } from 'node:events'
import { createServer, get, type RequestListener, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { restartable } from '@fastify/restartable'
import Fastify, { type FastifyInstance } from 'fastify'
import t from 'tap'
import { WebSocketServer } from 'ws'
import websock, { type WebsockOptions } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { connect, refused } from '../helpers/client.ts'
import type { Teardown } from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'

/** A listening server that the test hands to one app after another. */
class Host {
  readonly t: Teardown
  readonly server = createServer((request, response) => this.#handle(request, response))
  #handle: RequestListener = () => {}

  constructor (t: Teardown) {
    this.t = t
    t.teardown(() => { this.server.close().closeAllConnections() })
  }

  static async start (t: Teardown): Promise<Host> {
    const host = new Host(t)
    await once(host.server.listen(0, '127.0.0.1'), 'listening')
    return host
  }

  /** Builds an app whose route greets each client with the app's name. It is not ready yet. */
  async build (name: string, terminate = async (): Promise<void> => {}): Promise<FastifyInstance> {
    const app = Fastify({
      serverFactory: (handler) => {
        this.#handle = handler
        return this.server
      }
    })
    this.t.teardown(() => app.close())
    await addGreeter(app, name, {}, terminate)
    return app
  }

  async startApp (name: string): Promise<FastifyInstance> {
    const app = await this.build(name)
    await app.ready()
    return app
  }
}

async function addGreeter (
  app: FastifyInstance, name: string, options: WebsockOptions, terminate = async () => {}
): Promise<void> {
  await app.register(websock, options)
  app.get('/', { websocketHandler: { init: (_args, ws) => ws.push(name), terminate } })
}

function urlOf (server: Server, path = '/'): string {
  return `ws://127.0.0.1:${(server.address() as AddressInfo).port}${path}`
}

async function greeting (t: Teardown, server: Server, path?: string): Promise<unknown> {
  return (await connect(t, urlOf(server, path))).next()
}

/** Everything that the plugin may change on a server. */
function patchesOf (server: Server): unknown[] {
  return [
    ...['emit', 'close', 'shouldUpgradeCallback']
      .map((name) => Object.getOwnPropertyDescriptor(server, name)?.value),
    ...['upgrade', 'request', 'close'].map((event) => server.listenerCount(event))
  ]
}

void t.test('a second app can start on a server after the first has closed', async (t) => {
  const host = await Host.start(t)
  await (await host.startApp('old')).close()
  await host.startApp('new')
  t.equal(await greeting(t, host.server), 'new')
})

void t.test('the new app accepts upgrades while the old one drains', async (t) => {
  const host = await Host.start(t)
  const terminated = gate()
  const old = await host.build('old', () => terminated.opened)
  await old.ready()
  const client = await connect(t, urlOf(host.server))
  await host.startApp('new')
  t.equal(await greeting(t, host.server), 'new', 'before the drain')
  const closed = old.close()
  t.equal((await client.closed).code, 1012)
  t.equal(await greeting(t, host.server), 'new', 'during the drain')
  terminated.open()
  await closed
  t.equal(await greeting(t, host.server), 'new', 'after the drain')
})

void t.test('the old app keeps its upgrades if the new one does not start', async (t) => {
  const host = await Host.start(t)
  await host.startApp('old')
  const broken = await host.build('broken')
  t.equal(await greeting(t, host.server), 'old', 'while it loads')
  broken.addHook('onReady', async () => { throw new Error('no database') })
  await t.rejects(async () => { await broken.ready() }, /no database/)
  t.equal(await greeting(t, host.server), 'old', 'after its failure')
  await broken.close()
  t.equal(await greeting(t, host.server), 'old', 'after it has closed')
})

void t.test('an upgrade goes to the app or the listener that has its path', async (t) => {
  const host = await Host.start(t)
  const old = await host.build('old')
  old.get('/legacy', { websocketHandler: { init: (_args, ws) => ws.push('legacy') } })
  await old.ready()
  new WebSocketServer({ server: host.server, path: '/other' })
    .on('connection', (socket) => socket.send('other'))
  await host.startApp('new')
  t.equal(await greeting(t, host.server, '/legacy'), 'legacy')
  t.equal(await greeting(t, host.server, '/other'), 'other')
  await old.close()
  t.equal(await greeting(t, host.server, '/other'), 'other')
  t.equal(await greeting(t, host.server), 'new')
})

void t.test('the server is restored when its last app has closed', async (t) => {
  for (const order of ['oldest first', 'newest first']) {
    const host = await Host.start(t)
    const before = patchesOf(host.server)
    const apps = [await host.startApp('old'), await host.startApp('new')]
    t.strictNotSame(patchesOf(host.server), before)
    for (const app of order === 'oldest first' ? apps : apps.reverse()) await app.close()
    t.strictSame(patchesOf(host.server), before, order)
  }
})

void t.test("an upgrade that is forwarded to a closed app's own server gets 503", async (t) => {
  const app = Fastify()
  await addGreeter(app, 'closed', {})
  await app.listen({ port: 0, host: '127.0.0.1' })
  // Fastify's second server for `localhost` does the same.
  const { server } = await Host.start(t)
  server.on('upgrade', (...args) => app.server.emit('upgrade', ...args))
  await app.close()
  t.equal((await refused(urlOf(server))).status, 503)
})

void t.test("another library's later wrapper of `emit` stays, and keeps working", async (t) => {
  const host = await Host.start(t)
  const old = await host.startApp('old')
  const emit = host.server.emit.bind(host.server)
  const events: string[] = []
  host.server.emit = (event: string, ...args: unknown[]) => {
    events.push(event)
    return emit(event, ...args)
  }
  await old.close()
  new WebSocketServer({ server: host.server }).on('connection', (socket) => socket.send('other'))
  t.equal(await greeting(t, host.server), 'other')
  t.ok(events.includes('upgrade'))
})

void t.test('@fastify/restartable restarts the app, and no listeners pile up', async (t) => {
  const network = new MemoryNetwork()
  let version = 0
  const app = await restartable(async (createApp: () => FastifyInstance) => {
    const app = createApp()
    await addGreeter(app, `version ${++version}`, { engine: network.createEngine() })
    return app
  }, {})
  t.teardown(() => app.close())
  await app.listen({ port: 0, host: '127.0.0.1' })
  const before = patchesOf(app.server).filter((patch) => typeof patch === 'number')
  const { close } = app.server
  for (const expected of [1, 2, 3]) {
    const client = await connect(t, urlOf(app.server))
    t.equal(await client.next(), `version ${expected}`)
    await app.restart()
    t.equal((await client.closed).code, 1012)
  }
  t.strictSame(patchesOf(app.server).filter((patch) => typeof patch === 'number'), before)
  t.equal(app.server.close, close)
})

void t.test('a restart does not wait for the requests of the new app', async (t) => {
  const network = new MemoryNetwork()
  const terminated = gate()
  let isRestarted = false
  const app = await restartable(async (createApp: () => FastifyInstance) => {
    const app = createApp()
    const websockOptions = { engine: network.createEngine(), drain: { timeoutMs: 600_000 } }
    await addGreeter(app, 'hello', websockOptions, () => terminated.opened)
    app.get('/events', (_request, reply) => { reply.hijack().raw.flushHeaders() })
    return app
  }, {})
  t.teardown(() => app.close())
  await app.listen({ port: 0, host: '127.0.0.1' })
  const client = await connect(t, urlOf(app.server))
  const restarted = app.restart().then(() => { isRestarted = true })
  await client.closed
  const endless = get(urlOf(app.server, '/events').replace('ws', 'http'), { agent: false })
  const [response] = await once(endless, 'response')
  t.teardown(() => response.destroy())
  t.equal(response.statusCode, 200)
  terminated.open()
  await until(() => isRestarted, 'the restart waits')
  await restarted
})
