import { once } from 'node:events'
import { request } from 'node:http'
import { connect as connectTcp } from 'node:net'
import { text } from 'node:stream/consumers'
import t from 'tap'
import websock, { createCaller, createProcedure, type Engine } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { connect } from '../helpers/client.ts'
import { buildApp, listen, type ServerOptions, type Teardown } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'
import { LOG, startViewNode } from './live-views.ts'

const save = createProcedure().mutation({
  async handler (_input, call) {
    call.server.websock.broadcast('board', { n: 1 })
    await call.append(LOG, { n: 2 }, { id: 'save' })
    return 'saved'
  }
})

/** Starts a node whose `/save` waits for `release` in a hook that precedes the plugin. */
async function start (t: Teardown, options: ServerOptions = {}) {
  const network = new MemoryNetwork({ log: true })
  const inner = network.createEngine()
  const events: string[] = []
  const engine: Engine = {
    ...inner,
    async stop () {
      await turns()
      await inner.stop()
      events.push('engine stopped')
    }
  }
  const [released, drainEnded] = [gate(), gate()]
  const { app } = buildApp(t, options)
  t.teardown(released.open)
  app.addHook('onRequest', async ({ url }) => {
    if (url !== '/save') return
    events.push('request')
    await released.opened
  })
  await app.register(websock, { engine, ...options.websock })
  app.get('/save', () => createCaller({ save }, { server: app }).save())
  app.get('/quick', async () => 'done')
  app.get('/detach', ({ socket }, reply) => {
    reply.hijack().raw.detachSocket(socket)
    socket.end('HTTP/1.1 200 OK\r\n\r\ndone')
  })
  app.get('/slow-drain', {
    websocketHandler: { handleIn () {}, handleDrain: () => drainEnded.opened }
  })
  app.addHook('preClose', async () => { events.push('preClose') })
  app.addHook('onClose', async () => { events.push('onClose') })
  const server = await listen(app)
  const get = async (path: string): Promise<string> => {
    const [response] = await once(request(server.http(path), { agent: false }).end(), 'response')
    return text(response)
  }
  const reach = (event: string): Promise<void> => until(() => events.includes(event), event)
  return { ...server, network, events, get, reach, release: released.open, drainEnded }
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

void t.test('the order is the same if the drain outlasts pluginTimeout', async (t) => {
  const node = await start(t, { fastify: { pluginTimeout: 1_000 } })
  await connect(t, node.url('/slow-drain'))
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
