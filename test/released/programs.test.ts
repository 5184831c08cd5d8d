import { setTimeout as sleep } from 'node:timers/promises'
import { createClient } from 'redis'
import t from 'tap'
import { WebSocket } from 'ws'
import { connect as connectClient } from '../../src/client/index.ts'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import { typed } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { REDIS, startBroker } from '../helpers/brokers.ts'
import { ask, connect, connectAndSend } from '../helpers/client.ts'
import { startRoute, startServer } from '../helpers/server.ts'

// Programs of users that worked with 0.2.0, and that 0.3.0 broke.

void t.test('with an engine, local infos keep their object identity', async (t) => {
  const { app, url } = await startRoute(t, {
    init (_request, ws) { ws.subscribe('jobs'); return ws.push('ready') },
    handleInfo: (info) => { (info as { reply?: (text: string) => void }).reply?.('done') }
  }, {}, { websock: { engine: new MemoryNetwork().createEngine() } })
  await app.websock.engineReady()
  await (await connect(t, url('/'))).next()
  const got: unknown[] = []
  app.websock.subscribe('jobs', { handleInfo: (info) => { got.push(info) } })
  let reply!: (text: string) => void
  const replied = new Promise((resolve) => { reply = resolve })
  for (const info of [
    { event: 'failed', error: new Error('x') },
    { event: 'ask', reply },
    new (class Job { id = 1; getLabel = () => 'job' })(),
    { query: new URLSearchParams('a=1') },
    { matches: /x/ }
  ]) {
    app.websock.publish('jobs', info)
    t.equal(got.at(-1), info)
  }
  t.equal(await replied, 'done')
})

void t.test('a client is not idle while a task prepares its response', async (t) => {
  const { url } = await startRoute(t, {
    handleIn (_message, _state, ws) {
      ws.run(async () => { await sleep(1_000); ws.send('the answer') })
    }
  }, { idleTimeoutMs: 100 })
  t.equal(await ask(t, url('/'), 'question'), 'the answer')
})

void t.test('the client sends its queue before it closes', async (t) => {
  const got = new Set<number>()
  let terminate = (): void => {}
  const ended = new Promise<void>((resolve) => { terminate = resolve })
  const { url } = await startServer(t, (app) => app.get('/', {
    schema: { websocket: { receive: typed<{ n: number }>(), send: typed<never>() } },
    websocketHandler: { handleIn: ({ n }) => { got.add(n) }, terminate }
  }))
  const job = connectClient<{ send: { n: number }, receive: never }>(url('/'), { WebSocket })
  t.teardown(() => { job.close() })
  for (let n = 0; n < 200; n++) job.send({ n })
  await new Promise<void>((resolve) =>
    job.subscribe(({ status }) => { if (status === 'open') resolve() }))
  job.send({ n: 200 })
  job.close()
  await ended
  t.equal(got.size, 201)
})

void t.test('a callback may return what app.websock.subscribe returns', async (t) => {
  const { app, url } = await startServer(t, (app) => {
    const subscribe = (): void => app.websock.subscribe('news', {}) as never
    app.get('/init', {
      websocketHandler: { init: subscribe, handleIn: (_message, _state, ws) => ws.push('there') }
    })
    app.get('/message', {
      websocketHandler: {
        handleIn: ({ data }, _state, ws) => data === 'subscribe' ? subscribe() : ws.push('there')
      }
    })
  })
  for (const path of ['/init', '/message']) {
    const client = await connectAndSend(t, url(path), 'subscribe')
    t.equal(await client.ask('are you there?'), 'there', path)
  }
  t.equal(app.websock.connections.size, 2)
})

void t.test('an app without kept topics needs no additional Redis commands', async (t) => {
  const acl = 'on nopass resetkeys resetchannels &websock:* -@all +ping +info +publish ' +
    '+subscribe +unsubscribe'
  const redis = await startBroker(t, {
    ...REDIS,
    args: (port, folder) => [
      ...REDIS.args(port, folder), '--maxmemory', '100mb', '--maxmemory-policy', 'allkeys-lru',
      '--user', 'app', ...acl.split(' ')
    ]
  })
  const client = createClient({ url: `redis://app:any@127.0.0.1:${redis.port}` })
  const { app, logs } = await startServer(t, () => {}, { websock: { engine: redisEngine(client) } })
  t.ok(await app.websock.engineReady())
  app.websock.subscribe('a', {})
  t.ok(await app.websock.subscriptionReady('a'))
  t.strictSame(logs, [])
})
