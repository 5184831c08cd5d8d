import t from 'tap'
import {
  createProcedure, topic, typed, type Call, type JoinCall, type Websock,
  type WebsocketInitContext, type WebsockOptions
} from '../../src/index.ts'
import { KIB, MIB, retainedBy } from '../helpers/memory.ts'
import { connectRaw, handshake, openRaw, text } from '../helpers/raw.ts'
import { startServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const CONNECTIONS = 32
/** Large, so that one retained copy per connection adds up to 16 MiB. */
const TOKEN = 't'.repeat(512 * KIB)
const KEEP = { messages: 10, ms: 60_000 }

interface Query { readonly user: string, readonly since: string }

interface Case {
  readonly parameter?: string
  readonly headers?: (user: string) => Record<string, string>
  readonly options?: WebsockOptions
  readonly init?: (
    query: Query, ws: WebsocketInitContext<unknown, never>, websock: Websock
  ) => unknown
}

const verify = (token: string) => ({ sub: token.slice(0, token.indexOf('.')), exp: Infinity })
const authenticate: Case['init'] = (_query, ws) => ws.authenticate(verify)

// V8 represents a substring of 13 or more characters as a view of its source.
const CASES: Record<string, Case> = {
  receipts: { parameter: '&websock-handover=r' },
  'a key of maxConnectionsPerKey': {
    options: { maxConnectionsPerKey: { max: 1, key: ({ query }) => (query as Query).user } }
  },
  'ws.subscribe': { init: ({ user }, ws) => ws.subscribe(user) },
  'ws.revokeOn': { init: ({ user }, ws) => ws.revokeOn(user) },
  'ws.track': { init: ({ user }, ws) => ws.track(user, user, { user }) },
  'the topic of ws.follow': { init: ({ user }, ws) => ws.follow(topic(user, { keep: KEEP })) },
  'the position of ws.follow': {
    init: ({ since }, ws) => ws.follow(topic('news', { keep: KEEP }), since)
  },
  'ws.append': { init: ({ user }, ws) => ws.append(topic(user, { keep: KEEP }), {}, { id: user }) },
  'a broadcast to a kept topic': {
    init: ({ user }, _ws, websock) => websock.broadcast(topic(user, { keep: KEEP }), {})
  },
  'a revocation': { init: ({ user }, _ws, websock) => websock.revoke(user) },
  'a login with `auth`': {
    headers: (user) =>
      ({ 'Sec-WebSocket-Protocol': `websock-user.${user}, websock-token.${user}.${TOKEN}` }),
    init: authenticate
  },
  'a login with a bearer token': {
    headers: (user) => ({ Authorization: `Bearer ${user}.${TOKEN}` }),
    init: authenticate
  },
  'a renewing login without ws.keepToken': {
    parameter: '&websock-handover=r',
    headers: (user) => ({ Authorization: `Bearer ${user}.${TOKEN}` }),
    init: (_query, ws) => ws.authenticate(verify, { renewForMs: 3_600_000 })
  }
}

for (const [name, { parameter = '', headers, options = {}, init }] of Object.entries(CASES)) {
  void t.test(`an open connection retains neither its URL nor a header: ${name}`, async (t) => {
    let opened = 0
    const { app, port } = await startServer(t, (app) => app.get('/', {
      schema: { websocket: { send: typed() } },
      websocketHandler: {
        async init ({ query }, ws) {
          await init?.(query as Query, ws, app.websock)
          opened++
        }
      }
    }), { websock: options, fastify: { http: { maxHeaderSize: 2 * MIB } } as {}, level: 'warn' })
    const since = await app.websock.broadcast(topic('news', { keep: KEEP }), {})

    const bytes = await retainedBy(async () => {
      for (let index = 0; index < CONNECTIONS; index++) {
        const user = `user-with-a-long-name-${index}`
        const path = `/?user=${user}&since=${since}&token=${TOKEN}${parameter}`
        const client = await connectRaw(t, port)
        client.write(handshake(path, headers?.(user)))
        await until(() => opened > index)
      }
    })
    t.equal(app.websock.connections.size, CONNECTIONS)
    t.ok(bytes < CONNECTIONS * TOKEN.length / 2, `${Math.round(bytes / KIB)} KiB`)
  })
}

const JOINS: Record<string, (name: string, call: Call & JoinCall<unknown>) => unknown> = {
  'call.subscribe': (name, call) => call.subscribe(name),
  'a listener': (name, call) => call.subscribe(name, { handleInfo () {} }),
  'call.revokeOn': (name, call) => call.revokeOn(name),
  'call.track': (name, call) => call.track(name, name),
  'call.follow': (name, call) => call.follow(topic(name, { keep: KEEP }))
}

// A topic can outlast the connection that has named it first, and the state that held the name.
for (const [name, useTopic] of Object.entries(JOINS)) {
  void t.test(`a join retains no URL through the name of its topic: ${name}`, async (t) => {
    const users: string[] = []
    const watch = createProcedure().join({
      message: typed(),
      async handler (_input, call) { await useTopic(users.pop() as string, call) }
    })
    const { app, port } = await startServer(t, (app) => app.get('/', {
      websocketHandler: {
        init ({ query }) { users.push((query as Query).user) },
        procedures: { watch }
      }
    }), { fastify: { http: { maxHeaderSize: 2 * MIB } } as {}, level: 'warn' })

    const bytes = await retainedBy(async () => {
      for (let index = 0; index < CONNECTIONS; index++) {
        const path = `/?user=user-with-a-long-name-${index}&token=${TOKEN}`
        const client = await openRaw(t, port, { path })
        client.write(text(JSON.stringify({ $call: 'watch', kind: 'join', ref: '1', since: '' })))
        await client.until(({ text }) => text.includes('"topics":'))
      }
    })
    t.equal(app.websock.connections.size, CONNECTIONS)
    t.ok(bytes < CONNECTIONS * TOKEN.length / 2, `${Math.round(bytes / KIB)} KiB`)
  })
}
