import { EventEmitter, once } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import type { TerminateReason, WebsockOptions } from '../../../src/index.ts'
import { connect, refused } from '../../helpers/client.ts'
import { openRaw } from '../../helpers/raw.ts'
import { startRoute, startServer, type Teardown } from '../../helpers/server.ts'

async function startDrained (t: Teardown, options: WebsockOptions = {}) {
  const ends: TerminateReason[] = []
  const drains: unknown[] = []
  const server = await startServer(t, (app) => {
    app.get('/', {
      websocketHandler: {
        handleDrain (info, _state, ws) {
          drains.push(info)
          return ws.push('the server restarts')
        },
        terminate: (reason) => { ends.push(reason) }
      }
    })
    const handleDrain = (_info: unknown, _state: unknown, ws: any) =>
      ws.stop('normal', [4001, 'come back'])
    app.get('/own', { websocketHandler: { handleDrain } })
  }, { websock: options })
  return Object.assign(server, {
    ends,
    drains,
    open: (n: number) => Promise.all(Array.from({ length: n }, () => connect(t, server.url('/'))))
  })
}

void t.test('drain calls handleDrain, closes all connections, and rejects new ones', async (t) => {
  const server = await startDrained(t)
  const clients = await server.open(5)
  const own = await connect(t, server.url('/own'))
  const drained = server.app.websock.drain({ timeoutMs: 20_000 })
  for (const client of clients) {
    t.equal(await client.next(), 'the server restarts')
    t.strictSame(await client.closed, { code: 1012, reason: '' })
  }
  t.strictSame(await own.closed, { code: 4001, reason: 'come back' }, 'a handler may stop first')
  t.equal(await drained, 0)
  t.strictSame(server.drains, Array.from({ length: 5 }, () => ({ timeoutMs: 20_000 })))
  t.strictSame(server.ends, Array.from({ length: 5 }, () => ({ type: 'shutdown' })))
  const refusal = await refused(server.url('/'))
  t.equal(refusal.status, 503)
  t.equal(refusal.json().code, 'FST_WEBSOCK_DRAINING')
  t.match(refusal.headers['retry-after'], /^\d+$/)
  t.equal((await fetch(server.http('/nowhere'))).status, 404, 'HTTP requests are still answered')
})

/** Starts a route whose callbacks wait for `go`. `log` records the calls in order. */
async function startSlow (t: Teardown, options: WebsockOptions = {}) {
  const events = new EventEmitter()
  const log: string[] = []
  const server = await startRoute(t, {
    init: ({ query }, ws) => ws.ok({ isSlow: (query as { slow?: string }).slow === '1' }),
    handleIn: async ({ data }, _state, ws) => {
      log.push(`handleIn ${String(data)}`)
      events.emit('holds')
      await once(events, 'go')
      log.push(`aborted: ${String(ws.signal.aborted)}`)
      if (data === 'stop') return ws.stop('normal', [4001, 'done'])
      return ws.push('stored')
    },
    handleDrain: async (_info, { isSlow }, ws) => {
      log.push('handleDrain')
      if (isSlow) {
        events.emit('holds')
        await once(events, 'go')
      }
      return ws.push('the server restarts')
    },
    terminate: ({ type }) => { log.push(`terminate ${type}`) }
  }, {}, { websock: options })
  return Object.assign(server, { events, log })
}

function countTimers (): number {
  return process.getActiveResourcesInfo().filter((type) => type === 'Timeout').length
}

void t.test('the running callback and handleDrain finish before the close frame', async (t) => {
  for (const end of ['drain', 'close'] as const) {
    const timers = countTimers()
    const server = await startSlow(t, { shutdownMessages: 'drop' })
    const client = await connect(t, server.url('/'))
    const [holds, all] = [once(server.events, 'holds'), server.app.websock.connections]
    for (const message of ['one', 'two', 'three']) client.send(message)
    await holds
    const ended = end === 'drain' ? server.app.websock.drain() : server.app.close()
    for (let turn = 0; turn < 10; turn++) await nextTurn()
    t.strictSame(client.received, [], 'nothing is sent while the callback runs')
    for (const { ref } of all) t.equal(ref.post('info'), false, 'infos are refused')
    server.events.emit('go')
    t.strictSame(await client.closed, { code: 1012, reason: '' })
    t.strictSame(client.received, ['stored', 'the server restarts'])
    await ended
    const expected = ['handleIn one', 'aborted: false', 'handleDrain', 'terminate shutdown']
    t.strictSame(server.log, expected, end)
    t.equal(countTimers(), timers, 'no timer keeps the process alive')
  }
})

void t.test('a connection can still close normally while a drain waits for it', async (t) => {
  const server = await startSlow(t)
  const [stops, closes] = [await connect(t, server.url('/')), await connect(t, server.url('/'))]
  for (const client of [stops, closes]) {
    const holds = once(server.events, 'holds')
    client.send(client === stops ? 'stop' : 'close')
    await holds
  }
  const drained = server.app.websock.drain()
  for (let turn = 0; turn < 10; turn++) await nextTurn()
  closes.close(4000)
  t.equal((await closes.closed).code, 4000)
  server.events.emit('go')
  t.strictSame(await stops.closed, { code: 4001, reason: 'done' })
  t.equal(await drained, 0)
  t.match(server.log.filter((line) => line.startsWith('terminate')).sort().join(), /normal.*remote/)
})

void t.test('a drain abandons a stuck callback after terminateTimeoutMs', async (t) => {
  const server = await startSlow(t, { terminateTimeoutMs: 200 })
  const client = await connect(t, server.url('/'))
  const holds = once(server.events, 'holds')
  client.send('one')
  await holds
  t.equal(await server.app.websock.drain(), 0)
  t.strictSame(await client.closed, { code: 1012, reason: '' })
  t.strictSame(client.received, [])
  t.strictSame(server.log, ['handleIn one', 'terminate shutdown'])
  t.match(server.logs.map(({ err }) => err?.code), ['FST_WEBSOCK_CALLBACK_TIMEOUT'])
  server.events.emit('go')
})

void t.test('batches are closed one after the other', async (t) => {
  const server = await startDrained(t, { drain: { batchSize: 2, batchIntervalMs: 400 } })
  const clients = await server.open(5)
  const from = performance.now()
  const at = clients.map(({ closed }) => closed.then(() => performance.now() - from))
  t.equal(await server.app.websock.drain(), 0)
  const [, , second = 0, , third = 0] = await Promise.all(at)
  t.ok(second >= 395 && third >= 795, `the other batches came after ${second} and ${third} ms`)
})

void t.test('after timeoutMs the remaining connections are destroyed and counted', async (t) => {
  const server = await startDrained(t, { drain: { timeoutMs: 1500 }, closeTimeoutMs: 60_000 })
  const silent = await Promise.all(Array.from({ length: 3 }, () => openRaw(t, server.port)))
  const [polite] = await server.open(1)
  const from = performance.now()
  t.equal(await server.app.websock.drain(), 3)
  t.ok(performance.now() - from < 20_000)
  t.equal((await polite?.closed)?.code, 1012)
  await Promise.all(silent.map((raw) => raw.ended))
  t.strictSame(server.ends, Array.from({ length: 4 }, () => ({ type: 'shutdown' })))
})

void t.test('rejects invalid drain options', async (t) => {
  const server = await startDrained(t)
  const code = 'FST_WEBSOCK_INVALID_OPTION'
  for (const options of [{ timeoutMs: 0 }, { timeout: 1 }]) {
    await t.rejects(async () => server.app.websock.drain(options as object), {
      code, message: 'Option `drain` of app.websock.drain must be'
    })
  }
  const [client] = await server.open(1)
  client?.close()
  t.equal((await client?.closed)?.code, 1005)
})
