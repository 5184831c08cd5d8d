import t, { type Test } from 'tap'
import { PollingWebSocket } from '../../../src/client/polling/index.ts'
import { createProcedure, defineWebsocketRoute } from '../../../src/index.ts'
import { drive, injectWebSocket } from '../../../src/testing/index.ts'
import { connect } from '../../helpers/client.ts'
import { apiOf, untilClosed } from '../../helpers/client/open-client.ts'
import { loadReact, renderHook } from '../../helpers/client/react.ts'
import { ANOTHER_USER, claimsOf, skipSeconds, startLogin, stopDate } from '../../helpers/login.ts'
import { errorOf, gate, until } from '../../helpers/until.ts'

type Sign = (user: string) => string

const EXPIRED = { code: 3000, reason: 'login expired' }
const procedure = createProcedure()

for (const [name, options] of Object.entries({
  WebSocket: {}, 'long polling': { WebSocket: PollingWebSocket }
})) {
  void t.test(`${name}: a running write gets its reply, and the rest runs once`, async (t) => {
    const stored = gate()
    let writes = 0
    const write = procedure.mutation({
      async handler () {
        if (++writes === 1) await stored.opened
        return writes
      }
    })
    const { handled, logs, open, sign } = await startLogin(t, {
      handler: { procedures: { write } }, websocketOptions: { longPolling: true }
    })
    const refreshes: boolean[] = []
    let token = sign('ann')
    function getToken ({ refresh }: { refresh: boolean }): string {
      if (refresh) token = sign('ann')
      refreshes.push(refresh)
      return token
    }
    const { client, ends, reports } = open({ ...options, auth: { user: 'ann', getToken } })
    // The calls must outlast the skipped time.
    const timeoutMs = 7_200_000
    const results = Promise.all([1, 2, 3].map(() => apiOf(client).write(undefined, { timeoutMs })))
    client.send({ value: 2 })
    await until(() => writes === 1)
    skipSeconds(t, 3601)
    stored.open()
    t.strictSame(await results, [1, 2, 3])
    await until(() => handled.length === 2)
    t.strictSame([ends, refreshes], [['3000 login expired'], [false, false, true]])
    t.strictSame([handled, reports, logs], [[['ann', 1], ['ann', 2]], [], []])
  })
}

for (const [title, hasLeft, expectedWrites] of [
  ['the waiting mutations of a connected caller outlast the expiry', false, 3],
  ['the mutations of a client that has left in time outlast the expiry', true, 3]
] as const) {
  void t.test(title, async (t) => {
    const stored = gate()
    let writes = 0
    const write = procedure.mutation({
      concurrent: true,
      async handler () {
        writes++
        await stored.opened
      }
    })
    let isTerminated = false
    const { handled, logs, sign, url } = await startLogin(t, {
      handler: { procedures: { write }, terminate () { isTerminated = true } },
      websocketOptions: { maxConcurrentCalls: 1 }
    })
    const client = await connect(t, url('/'), {
      headers: { authorization: `Bearer ${sign('ann')}` }
    })
    for (const ref of [1, 2, 3]) client.send({ $call: 'write', ref })
    client.send({ value: 1 })
    await until(() => handled.length === 1)
    if (hasLeft) {
      client.socket.close()
      await client.closed
    }
    skipSeconds(t, 3601)
    stored.open()
    await until(() => isTerminated)
    t.strictSame([writes, logs], [expectedWrites, []])
  })
}

void t.test('logins that expire together close in turns, and get nothing meanwhile', async (t) => {
  const count = 120
  const contexts: any[] = []
  const received: unknown[] = []
  let terminated = 0
  let tasks = 0
  let drains: unknown[] = []
  let listed: unknown[] = []
  const server = await startLogin(t, {
    handler: {
      async init ({ request }, ws) {
        const { jti } = await ws.authenticate(() => request.jwtVerify())
        if (jti === 'first') {
          ws.subscribe('news')
          contexts.push(ws)
        }
        return ws.ok(jti)
      },
      terminate () { if (++terminated === 1) setImmediate(actAfterExpiry) }
    }
  })
  const clients = Array.from({ length: count }, () => {
    const tokens = [server.sign('ann', 3600, { jti: 'first' })]
    const getToken = (): string => tokens.pop() ?? server.sign('ann', 3600, { jti: 'second' })
    const onMessage = (message: unknown): unknown => received.push(message)
    return server.open({ auth: { user: 'ann', getToken }, firstWaitMs: 1, onMessage })
  })
  const afterExpiry = Promise.withResolvers<object>()
  function actAfterExpiry (): void {
    const hasClosedAll = terminated === count
    server.app.websock.broadcast('news', 'secret')
    afterExpiry.resolve({ hasClosedAll, hasSent: contexts.some((ws) => ws.send('secret')) })
    const { connections } = server.app.websock
    listed = [[...connections].length, connections.size, connections.countByRoute()]
    drains = contexts.map((ws) => ws.drained())
    for (const ws of contexts) ws.run(() => { tasks++ })
    for (const { client } of clients) client.send({ value: 2 })
  }
  await until(() => server.handled.length === count)
  const exp = (stopDate(t) + 2) / 1000
  await Promise.all(contexts.map((ws) => ws.reauthenticate(() => ({ sub: 'ann', exp }))))
  // All their timers are then due in the same turn.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10)

  t.strictSame(await afterExpiry.promise, { hasClosedAll: false, hasSent: false })
  t.strictSame(await Promise.all(drains), contexts.map(() => false), 'a paced loop ends')
  t.equal(tasks, 0, 'no task starts')
  t.strictSame(listed, [0, 0, {}], 'none is listed as open')
  await until(() => server.handled.length === 2 * count)
  t.strictSame(server.handled.slice(count), clients.map(() => ['second', 2]))
  t.strictSame(clients.map(({ ends }) => ends), clients.map(() => ['3000 login expired']))
  t.strictSame([received, clients.flatMap(({ reports }) => reports), server.logs], [[], [], []])
})

void t.test('an old tab does not write as the next user', async (t) => {
  const { handled, open, sign } = await startLogin(t)
  const auth = { user: 'ann', getToken: () => sign(auth.user) }
  const { client } = open({ auth })
  await until(() => handled.length === 1)
  auth.user = 'bob'
  skipSeconds(t, 3601)
  client.send({ value: 2 })
  t.strictSame([await untilClosed(client), handled], [ANOTHER_USER, [['ann', 1]]])
})

/** Connects with a token, lets that expire, and sends a second message. */
async function expireWith (
  t: Test, next: (refresh: boolean, first: string, sign: Sign) => unknown
) {
  const { handled, open, sign } = await startLogin(t)
  const first = sign('ann', 60)
  const refreshes: boolean[] = []
  function getToken ({ refresh }: { refresh: boolean }): unknown {
    if (handled.length === 0) return first
    refreshes.push(refresh)
    return next(refresh, first, sign)
  }
  const { client, ends } = open({ auth: { user: 'ann', getToken }, firstWaitMs: 1, maxWaitMs: 1 })
  await until(() => handled.length === 1)
  skipSeconds(t, 120)
  client.send({ value: 2 })
  await until(() => handled.length === 2 || client.getSnapshot().status === 'closed')
  return { isBack: handled.length === 2, refreshes, ends }
}

void t.test('an expiry forces no refresh if the cache has a newer token', async (t) => {
  const { isBack, refreshes } = await expireWith(t, (_refresh, _first, sign) => sign('ann'))
  t.strictSame([isBack, refreshes], [true, [false]])
})

for (const [name, readCache] of Object.entries({
  'returns null': (): null => null,
  'returns undefined': (): undefined => undefined,
  throws () { throw new Error('expired') }
})) {
  void t.test(`an expiry forces one refresh if the cache ${name}`, async (t) => {
    const { isBack, refreshes } =
      await expireWith(t, (refresh, _first, sign) => refresh ? sign('ann') : readCache())
    t.strictSame([isBack, refreshes], [true, [false, true]])
  })
}

void t.test('a cache that lags behind the expiry logs nobody out', async (t) => {
  let calls = 0
  const { isBack, ends } =
    await expireWith(t, (_refresh, first, sign) => ++calls > 3 ? sign('ann') : first)
  t.equal(isBack, true)
  t.strictSame(ends, ['3000 login expired', '4401 login rejected', '4401 login rejected'])
})

void t.test('a token that nothing replaces ends the client 5 s after its expiry', async (t) => {
  let calls = 0
  const { isBack, ends } = await expireWith(t, (_refresh, first) => {
    if (++calls === 3) skipSeconds(t, 5)
    return first
  })
  t.equal(isBack, false)
  t.strictSame(ends, ['3000 login expired', '4401 login rejected', '4401 login rejected'])
})

void t.test('another token that is rejected after a refresh ends the client', async (t) => {
  const { isBack, ends } = await expireWith(t, (refresh, first) => refresh ? 'garbled' : first)
  t.strictSame([isBack, ends], [false, ['3000 login expired', '4401 login rejected']])
})

/** A token is a user and a number of seconds. */
function verify (token: string) {
  const [sub = '', seconds] = token.split(' ')
  if (sub === 'crash') throw new Error('the key server is unavailable')
  return seconds === undefined ? undefined : claimsOf(sub, Number(seconds))
}

const route = defineWebsocketRoute({
  websocketHandler: {
    async init (_args, ws) {
      await ws.authenticate(verify)
    },
    procedures: {
      closeIn90s: procedure.mutation({
        handler: (_input, { ws }) => ws?.closeAt(Date.now() + 90_000, 4000, 'sold')
      }),
      cancelClose: procedure.mutation({ handler: (_input, { ws }) => ws?.closeAt(null) }),
      ...Object.fromEntries(['ann 120', 'bob 120', 'garbled', 'crash'].map((token) => [
        token.split(' ')[0],
        procedure.mutation({
          async handler (_input, { ws }) { await ws?.reauthenticate(() => verify(token)) }
        })
      ]))
    }
  }
})

const driveWith = (token: string): Promise<any> => drive(route, { auth: { user: 'ann', token } })

void t.test('the earlier of the expiry and ws.closeAt closes the connection', async (t) => {
  await using expiring = await driveWith('ann 60')
  await expiring.api.closeIn90s()
  await expiring.api.cancelClose()
  await expiring.advance(60_000)
  t.strictSame(await expiring.closed, EXPIRED)

  await using sold = await driveWith('ann 120')
  await sold.api.closeIn90s()
  await sold.advance(90_000)
  t.strictSame(await sold.closed, { code: 4000, reason: 'sold' })
})

void t.test('a renewal moves the expiry', async (t) => {
  await using driven = await driveWith('ann 60')
  await driven.api.ann()
  await driven.advance(90_000)
  t.equal(driven.end, undefined)
  await driven.advance(30_000)
  t.strictSame(await driven.closed, EXPIRED)
})

void t.test('a renewal that fails leaves the earlier expiry', async (t) => {
  await using driven = await driveWith('ann 60')
  t.hasStrict(await errorOf(driven.api.bob()), { statusCode: 401 })
  t.hasStrict(await errorOf(driven.api.garbled()), { statusCode: 401 })
  t.hasStrict(await errorOf(driven.api.crash()), { statusCode: 500 })
  t.equal(driven.end, undefined)
  await driven.advance(60_000)
  t.strictSame(await driven.closed, EXPIRED)
})

void t.test('a login with an infinite exp never expires', async (t) => {
  await using driven = await driveWith('ann Infinity')
  await driven.advance(100 * 86_400_000)
  t.equal(driven.end, undefined)
})

void t.test('a join outlasts an expiry without an error', async (t) => {
  let joins = 0
  const room = createProcedure().join({ handler: () => ++joins })
  const { app, handled, open, sign } = await startLogin(t, { handler: { procedures: { room } } })
  const { client, ends } = open({
    auth: { user: 'ann', getToken: () => sign('ann', 1800) }, WebSocket: injectWebSocket(app)
  })
  const api = apiOf(client)
  const react = loadReact()
  const errors = new Set<unknown>()
  const hook = renderHook(t, react, () => {
    const join = react.hooks.useJoin(api.room, undefined) as any
    errors.add(join.error)
    return join
  }, {})
  await hook.until(({ status }) => status === 'live')

  skipSeconds(t, 1801)
  client.send({ value: 2 })
  await hook.until(({ status, value }) => status === 'live' && value === 2)
  await until(() => handled.length === 2)
  t.strictSame([ends, [...errors]], [['3000 login expired'], [undefined]])
})
