// The table under "Broker outages" in docs/deployment/scaling.md, on a busy node with a distant
// Redis. It waits for the real timeouts, but Redis never returns in time, so nothing races them.
import t from 'tap'
import { WebSocket } from 'ws'
import { connect as connectClient, createApi } from '../../../src/client/index.ts'
import { typed } from '../../../src/index.ts'
import { startRedis, type Broker } from '../../helpers/brokers.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { connect } from '../../helpers/client.ts'
import { brief, Peer, procedure } from '../../helpers/procedures/server.ts'
import { startBusyNode } from '../../helpers/pubsub/busy-node.ts'
import { room, type Said } from '../../helpers/pubsub/kept-rooms.ts'
import { CAMPAIGN } from '../../helpers/scale.ts'
import type { App } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const CHAT = room('chat')
const MESSAGE = { event: 'said', n: 1 } as const
const BROKER_AWAY = { code: 1013, reason: 'broker away' }
const PATIENT = { timeoutMs: 60_000 }

const FAULTS: Readonly<Record<string, (redis: Broker) => Promise<void>>> = {
  killed: (redis) => redis.kill(),
  // The node needs up to 10 s more to notice this one.
  ...CAMPAIGN && { frozen: (redis: Broker) => redis.freeze() }
}

for (const [name, fault] of Object.entries(FAULTS)) {
  void t.test(`while Redis is ${name}`, {
    skip: skipWithout('redis-server'), timeout: 60_000
  }, async (t) => {
    const redis = await startRedis(t)
    const node = await startBusyNode(t, redis.port, addRoutes)
    const { websock } = node.app
    const open = async (): Promise<Peer> => new Peer(await connect(t, node.url('/')))
    const reader = await open()
    t.equal(brief(await reader.enter('subscribe', 'news')), 'news ok')
    t.equal(brief(await reader.enter('follow', 'chat')), 'chat ok')
    const member = await open()
    t.equal(brief(await member.enter('member', 'member')), 'member ok')
    const user = await connect(t, node.url('/login'))

    await fault(redis)
    await until(() => websock.stats().engine?.connected === false)
    t.hasStrict(await reader.take(2), [{ $to: 'news', stale: true }, { $to: 'chat', stale: true }])

    // In parallel, so that the timeouts overlap.
    t.jobs = 10

    void t.test('broadcasts keep the connection open, and only plain ones arrive', async (t) => {
      const sender = await open()
      t.equal((await sender.ask('broadcastWithHistory')).result, 'unconfirmed')
      t.equal(brief(await sender.ask('broadcast')), 'broadcast ok')
      t.strictSame(await sender.rest(), [])
      t.strictSame(await reader.rest(), ['broadcast "plain"'])
    })

    void t.test('a caught append closes the connection; a later query is resent', async (t) => {
      const client = connectClient(node.url('/'), { WebSocket })
      t.teardown(() => client.close())
      const closed = new Promise((resolve) => client.subscribe((state) => {
        if ('code' in state) resolve({ code: state.code, reason: state.reason })
      }))
      const api = createApi(client) as any
      await Promise.all([
        t.rejects(api.append(undefined, PATIENT), { code: 'lost' }),
        t.resolveMatch(api.time(undefined, PATIENT), 'noon')
      ])
      t.strictSame(await closed, BROKER_AWAY)
    })

    for (const path of ['/append', '/follow']) {
      void t.test(`ws.${path.slice(1)} closes the connection`, async (t) => {
        const client = await connect(t, node.url(path))
        client.send('"lobby"')
        t.strictSame(await client.closed, BROKER_AWAY)
      })
    }

    void t.test('what depends on revocations ends, and so does a new connection', async (t) => {
      t.hasStrict(await member.next(), { $ended: 'member', error: { statusCode: 503 } })
      t.strictSame(await user.closed, BROKER_AWAY)
      const later = await connect(t, node.url('/login'))
      t.strictSame(await later.closed, BROKER_AWAY)
    })

    void t.test('ws.follow succeeds for a topic that the node has cached', async (t) => {
      const client = await connect(t, node.url('/follow'))
      t.strictSame(await client.askJson('"chat"'), MESSAGE)
    })

    void t.test('calls that need the broker fail with 503, and the others succeed', async (t) => {
      const peer = await open()
      for (const join of ['subscribe', 'follow', 'revokeOn']) {
        t.equal(brief(await peer.enter(join, join)), `${join} 503`)
      }
      peer.stream('watch', 'watch')
      t.equal(brief(await peer.next()), 'watch 503')
      t.equal(brief(await peer.ask('revoke')), 'revoke 503')
      t.equal(brief(await peer.enter('track', 'track')), 'track ok')
      t.equal(brief(await peer.ask('time')), 'time ok')
    })
  })
}

function addRoutes (app: App): void {
  const message = typed()
  const procedures = {
    // For `Peer.rest`.
    state: procedure.mutation({ handler: () => {} }),
    time: procedure.query({ handler: () => 'noon' }),
    broadcast: procedure.mutation({ handler: () => app.websock.broadcast('news', 'plain') }),
    broadcastWithHistory: procedure.mutation({
      handler: async () => await app.websock.broadcast(CHAT, MESSAGE) ?? 'unconfirmed'
    }),
    append: procedure.mutation({
      handler: (_input, call) => call.append(CHAT, MESSAGE, { id: call.ref }).catch(() => 'caught')
    }),
    revoke: procedure.mutation({ handler: () => app.websock.revoke('user') }),
    subscribe: procedure.join({ message, handler: (_input, call) => call.subscribe('news') }),
    follow: procedure.join({ message, handler: (_input, call) => call.follow(CHAT) }),
    revokeOn: procedure.join({ handler: (_input, call) => call.revokeOn('user') }),
    member: procedure.join({ handler: (_input, call) => call.revokeOn('member') }),
    track: procedure.join({ handler: (_input, call) => call.track('online', 'ann') }),
    watch: procedure.stream({
      async * handler (_input, call) {
        await call.revokeOn('user')
        yield 'first'
      }
    })
  }
  app.get('/', { websocketHandler: { procedures } } as never)
  app.get('/login', { websocketHandler: { init (_args, ws) { ws.revokeOn('login ann') } } })
  app.get('/append', {
    websocketHandler: {
      async handleIn (_message, _state, ws) {
        await ws.append(CHAT, MESSAGE, { id: ws.id })
      }
    }
  })
  app.get('/follow', {
    schema: { websocket: { receive: typed<string>(), send: typed<Said>() } },
    websocketHandler: {
      async handleIn (name, _state, ws) {
        await ws.follow(room(name))
        return ws.push(MESSAGE)
      }
    }
  })
}
