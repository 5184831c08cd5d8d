import { once } from 'node:events'
import { createServer, request, type ServerResponse } from 'node:http'
import { connect as connectTcp, type AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import type { FastifyInstance } from 'fastify'
import t from 'tap'
import websock, {
  createCaller, createProcedure, type Engine, type EngineLog
} from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { connect } from '../helpers/client.ts'
import { exactTest, test } from '../helpers/frozen-clock.ts'
import { connectRaw } from '../helpers/raw.ts'
import { buildApp, type ServerOptions, type Teardown } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'
import { LOG, startViewNode } from './live-views.ts'

const save = createProcedure().mutation({
  async handler (_input, call) {
    call.server.websock.broadcast('board', { n: 1 })
    await call.append(LOG, { n: 2 }, { id: 'save' })
    return 'saved'
  }
})

interface NodeOptions extends ServerOptions {
  /** Runs before the plugin is registered. */
  readonly prepare?: (app: FastifyInstance) => void
  /** Starts the server with `app.server.listen()`, and not with `app.listen()`. */
  readonly listensItself?: boolean
  /** Closes the broker's client in a preClose hook. */
  readonly closesClient?: boolean
  /** The broker confirms a publication once the result has resolved. */
  readonly confirm?: () => Promise<void> | undefined
}

/** Starts a node whose `/save` waits for `release` in a hook that precedes the plugin. */
async function start (t: Teardown, options: NodeOptions = {}) {
  const network = new MemoryNetwork({ log: true })
  const inner = network.createEngine()
  const events: string[] = []
  const engine: Engine = {
    ...inner,
    async publish (...args) {
      await Promise.all([inner.publish(...args), options.confirm?.()])
    },
    async stop () {
      await turns()
      await inner.stop()
      events.push('engine stopped')
    }
  }
  const [released, drainEnded] = [gate(), gate()]
  const { app, logs } = buildApp(t, options)
  t.teardown(released.open)
  app.addHook('onRequest', async ({ url }) => {
    if (url !== '/save') return
    events.push('request')
    await released.opened
  })
  options.prepare?.(app)
  await app.register(websock, { engine, ...options.websock })
  app.get('/save', () => createCaller({ save }, { server: app }).save())
  app.get('/quick', async () => 'done')
  app.get('/snapshot', async () => {
    app.websock.subscribe('snapshot', { handleInfo () {} })
    const first = await app.websock.subscriptionReady('snapshot')
    events.push('gave up')
    return [first, await app.websock.subscriptionReady('snapshot')]
  })
  app.get('/detach', ({ socket }, reply) => {
    reply.hijack().raw.detachSocket(socket)
    socket.end('HTTP/1.1 200 OK\r\n\r\ndone')
  })
  app.get('/unported', { websocket: true }, (socket) => {
    socket.on('message', () => app.websock.broadcast('board', { n: 1 }))
    socket.on('close', () => app.websock.broadcast('board', { n: 2 }))
  })
  app.get('/slow-drain', {
    websocketHandler: { handleIn () {}, handleDrain: () => drainEnded.opened }
  })
  app.get('/track', {
    websocketHandler: { init (_args, ws) { ws.track('board', 'ann') }, handleIn () {} }
  })
  app.addHook('preClose', async () => {
    events.push('preClose')
    if (options.closesClient === true) network.goDown(inner)
  })
  app.addHook('onClose', async () => { events.push('onClose') })
  await app.ready()
  if (options.listensItself === true) await once(app.server.listen(0, '127.0.0.1'), 'listening')
  else await app.listen({ host: '127.0.0.1', port: 0 })
  const { port } = app.server.address() as AddressInfo
  const get = async (path: string): Promise<string> => {
    const sent = request({ host: '127.0.0.1', port, path, agent: false }).end()
    const [response] = await once(sent, 'response')
    return text(response)
  }
  const reach = (event: string): Promise<void> => until(() => events.includes(event), event)
  return { app, logs, port, network, events, get, reach, release: released.open, drainEnded }
}

void t.test('a request that finishes during app.close() can broadcast and append', async (t) => {
  const { app, network, events, get, reach, release } = await start(t)
  const other = await startViewNode(t, network.createEngine())
  const { client } = await other.open('watch', 'board')
  const response = get('/save')
  await reach('request')
  const closed = app.close()
  await until(() => !app.server.listening)
  release()
  t.equal(await response, 'saved')
  t.match(await client.nextJson(), { $message: { n: 1 } })
  await closed
  t.strictSame(events, ['request', 'preClose', 'engine stopped', 'onClose'])
})

void t.test("closing the broker's client in preClose is no outage", async (t) => {
  const { app, logs, port, network, get, reach } = await start(t, {
    closesClient: true, fastify: { forceCloseConnections: true }
  })
  const other = await startViewNode(t, network.createEngine())
  const isPresent = (): boolean => other.websock.presence('board').length > 0
  await connect(t, `ws://127.0.0.1:${port}/track`)
  await until(isPresent)
  const rejected = t.rejects(get('/save'), { code: 'ECONNRESET' })
  await reach('request')
  await Promise.all([app.close(), rejected])
  await turns()
  t.equal(isPresent(), false, 'the last leave was sent before')
  t.strictSame(logs, [])
})

const STARTS: Record<string, NodeOptions> = {
  'after app.server.listen()': { listensItself: true },
  'while an earlier onListen hook runs': {
    prepare (app) { app.addHook('onListen', () => new Promise(() => {})) }
  }
}

for (const [when, options] of Object.entries(STARTS)) {
  void t.test(`the engine waits for a request that arrives ${when}`, async (t) => {
    const { app, events, get, reach, release } = await start(t, options)
    const response = get('/save')
    await reach('request')
    const closed = app.close()
    await until(() => !app.server.listening)
    release()
    t.equal(await response, 'saved')
    await closed
    t.strictSame(events, ['request', 'preClose', 'engine stopped', 'onClose'])
  })
}

void t.test('the engine stops before onClose if Fastify does not close the server', async (t) => {
  const { app, events, get, reach, release } = await start(t, {
    listensItself: true, fastify: { serverFactory: (handler) => createServer(handler) }
  })
  const response = get('/save')
  await reach('request')
  await app.close()
  t.strictSame(events, ['request', 'engine stopped', 'preClose', 'onClose'])
  release()
  await response
  app.server.close()
})

void t.test('the order is the same if the drain outlasts pluginTimeout', async (t) => {
  const node = await start(t, { fastify: { pluginTimeout: 1_000 } })
  await connect(t, `ws://127.0.0.1:${node.port}/slow-drain`)
  const response = node.get('/save')
  await node.reach('request')
  const closed = node.app.close()
  await node.reach('preClose')
  node.drainEnded.open()
  await until(() => !node.app.server.listening)
  node.release()
  t.equal(await response, 'saved')
  await closed
  t.strictSame(node.events, ['request', 'preClose', 'engine stopped', 'onClose'])
})

void t.test('without a running request, the engine stops before later hooks', async (t) => {
  const { app, events, get } = await start(t)
  await get('/quick')
  await app.close()
  t.strictSame(events, ['engine stopped', 'preClose', 'onClose'])
})

void t.test('the engine waits for a request only until drain.timeoutMs', async (t) => {
  const { app, events, get, reach, release } = await start(t, {
    websock: { drain: { timeoutMs: 50 } }
  })
  const response = get('/save')
  await reach('request')
  const closed = app.close()
  await reach('engine stopped')
  release()
  t.match(await response, /FST_WEBSOCK_UNCONFIRMED/)
  await closed
  t.equal(events.at(-1), 'onClose')
})

void t.test('forceCloseConnections does not wait for a request', async (t) => {
  const { app, events, get, reach } = await start(t, {
    fastify: { forceCloseConnections: true }, websock: { drain: { timeoutMs: 600_000 } }
  })
  const rejected = t.rejects(get('/save'), { code: 'ECONNRESET' })
  await reach('request')
  void app.close()
  await Promise.all([reach('onClose'), rejected])
  t.strictSame(events, ['request', 'preClose', 'engine stopped', 'onClose'])
})

void t.test('pipelined requests of a client that has left delay nothing', async (t) => {
  const { app, port, events } = await start(t)
  const socket = connectTcp(port, '127.0.0.1')
  const [accepted] = await once(app.server, 'connection')
  const disconnected = new Promise((resolve) => accepted.on('close', resolve))
  socket.write('GET /save HTTP/1.1\r\nHost: a\r\n\r\n'.repeat(3))
  await until(() => events.length === 3)
  socket.resetAndDestroy()
  await disconnected
  await app.close()
  t.strictSame(events.slice(3), ['engine stopped', 'preClose', 'onClose'])
})

void t.test('a response that was detached from its socket delays nothing', async (t) => {
  const { app, events, get, reach } = await start(t, { websock: { drain: { timeoutMs: 600_000 } } })
  t.equal(await get('/detach'), 'done')
  void app.close()
  await reach('onClose')
  t.strictSame(events.slice(-2), ['engine stopped', 'onClose'])
})

const SERVING = { fastify: { return503OnClosing: false } }

for (const [when, options] of Object.entries({ 'after app.listen()': {}, ...STARTS })) {
  void t.test(`a request that is served after the hooks can broadcast, ${when}`, async (t) => {
    const { app, port, network, events, release } = await start(t, { ...options, ...SERVING })
    const other = await startViewNode(t, network.createEngine())
    const { client: viewer } = await other.open('watch', 'board')
    const [client] = await Promise.all([connectRaw(t, port), once(app.server, 'connection')])
    client.write('GET /save HTTP/1.1\r\nHost: a\r\n')
    await turns()
    const closed = app.close()
    await until(() => !app.server.listening)
    release()
    await client.write('\r\n').until(({ status }) => status > 0)
    t.equal(client.status, 200)
    t.match(await viewer.nextJson(), { $message: { n: 1 } })
    await closed
    t.strictSame(events, ['preClose', 'request', 'engine stopped', 'onClose'])
  })
}

test('the engine runs for as long as the server serves requests', async (t, clock) => {
  const { app, port, events, release } = await start(t, SERVING)
  const [client] = await Promise.all([connectRaw(t, port), once(app.server, 'connection')])
  client.write('GET /save HTTP/1.1\r\nHost: a\r\n')
  await turns()
  const closed = app.close()
  await clock.advance(45_000)
  release()
  await client.write('\r\n').until(({ status }) => status > 0)
  await closed
  t.strictSame(events, ['preClose', 'request', 'engine stopped', 'onClose'])
})

exactTest('a request that waits for the broker cannot keep the app open', async (t, clock) => {
  const { app, network, events, get } = await start(t, SERVING)
  network.goDown()
  const response = get('/snapshot')
  await once(app.server, 'request')
  const serverClosed = once(app.server, 'close')
  void app.close()
  t.equal(await clock.runUntil(() => events.includes('gave up')), 30_000)
  t.equal(await response, '[false,false]')
  await serverClosed
  await clock.runUntil(() => events.includes('onClose'))
})

void t.test('the engine stops if a serving app never closes its server', async (t) => {
  const { app, events } = await start(t, {
    listensItself: true,
    fastify: { ...SERVING.fastify, serverFactory: (handler) => createServer(handler) }
  })
  await app.close()
  t.strictSame(events, ['engine stopped', 'preClose', 'onClose'])
  app.server.close()
})

exactTest('later hooks wait for earlier publications, but not for later ones', async (t) => {
  const [earlier, later] = [gate(), gate()]
  let confirmed: Promise<void> | undefined
  const { app, events } = await start(t, { ...SERVING, confirm: () => confirmed })
  await turns()
  confirmed = earlier.opened
  app.websock.broadcast('board', { n: 1 })
  confirmed = undefined
  const closed = app.close()
  await turns()
  confirmed = later.opened
  app.websock.broadcast('board', { n: 2 })
  await turns()
  t.strictSame(events, [])
  earlier.open()
  await turns()
  t.strictSame(events, ['preClose'])
  later.open()
  await closed
  t.strictSame(events, ['preClose', 'engine stopped', 'onClose'])
})

void t.test('a `websocket: true` route can broadcast until its socket has closed', async (t) => {
  const { app, port, network, events } = await start(t)
  const other = await startViewNode(t, network.createEngine())
  const { client: viewer } = await other.open('watch', 'board')
  const client = await connect(t, `ws://127.0.0.1:${port}/unported`)
  client.socket.pause()
  const closed = app.close()
  await until(() => !app.server.listening)
  client.send('last')
  client.socket.resume()
  await closed
  t.strictSame(events, ['preClose', 'engine stopped', 'onClose'])
  t.match(await viewer.nextJson(), { $message: { n: 1 } })
  t.match(await viewer.nextJson(), { $message: { n: 2 } })
})

void t.test('a client of injectWS does not delay the engine', async (t) => {
  // The client never answers the close frame, and ws keeps the process alive until this timeout.
  const { app, events } = await start(t, { websock: { closeTimeoutMs: 1000 } })
  await app.injectWS('/unported')
  await app.close()
  t.strictSame(events, ['engine stopped', 'preClose', 'onClose'])
})

for (const [kind, topic] of Object.entries({ plain: 'board', kept: LOG })) {
  void t.test(`a ${kind} broadcast is sent before a preClose hook ends a request`, async (t) => {
    const inner = new MemoryNetwork({ log: true }).createEngine()
    const log = inner.log as EngineLog
    const events: string[] = []
    const slowly = async <T>(call: () => T): Promise<Awaited<T>> => {
      for (let i = 0; i < 20; i++) await turns()
      const result = await call()
      events.push('sent')
      return result
    }
    const appendOnce: NonNullable<typeof log.appendOnce> =
      (...args) => slowly(() => log.appendOnce!(...args))
    const engine: Engine = {
      ...inner,
      publish: (name, payload) => name === 't:board'
        ? slowly(() => inner.publish(name, payload))
        : inner.publish(name, payload),
      log: { ...log, appendOnce }
    }
    const { app } = buildApp(t)
    await app.register(websock, { engine })
    let stream: ServerResponse | undefined
    app.get('/events', (_request, reply) => {
      stream = reply.hijack().raw
      stream.flushHeaders()
    })
    // Here an app closes the broker's client, too.
    app.addHook('preClose', async () => {
      events.push('preClose')
      stream?.end()
    })
    await app.listen({ host: '127.0.0.1', port: 0 })
    await until(() => app.websock.ready())
    const { port } = app.server.address() as AddressInfo
    const sent = request({ host: '127.0.0.1', port, path: '/events', agent: false }).end()
    const [response] = await once(sent, 'response')
    response.resume()

    void app.websock.broadcast(topic as typeof LOG, { n: 1 })
    await app.close()
    t.strictSame(events, ['sent', 'preClose'])
  })
}
