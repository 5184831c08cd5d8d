// `request` and `join` against a real route with `replies` and `joins`, typed by its contract.
import type { TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import { decode, encode } from '@msgpack/msgpack'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { connect, join, type ClientOptions } from '../../src/client/index.ts'
import {
  withTypeProvider, type BinaryCodec, type ContractOf, type WebsockOptions
} from '../../src/index.ts'
import { startProxy } from '../helpers/proxy.ts'
import { startServer, type App } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'
import { ownWebSocket } from './helpers.ts'

function defineChat (app: App) {
  const membersOf = (room: string): string[] =>
    [...new Set(app.websock.presence(room).map(({ key }) => key))].sort()

  return withTypeProvider<TypeBoxTypeProvider>().defineWebsocketRoute({
    schema: {
      websocket: {
        receive: Type.Union([
          Type.Object({ event: Type.Literal('auth'), token: Type.String() }),
          Type.Object({ event: Type.Literal('open'), room: Type.String() }),
          Type.Object({ event: Type.Literal('whoami'), padding: Type.String({ maxLength: 5 }) })
        ]),
        send: Type.Object({ event: Type.Literal('members'), members: Type.Array(Type.String()) }),
        replies: { whoami: Type.String() },
        joins: { open: Type.Array(Type.String()) }
      }
    },
    websocketHandler: {
      init: (_args, ws) => ws.ok({ user: '' }),
      guard ({ event }, { user }, ws) {
        if (event !== 'auth' && user === '') return ws.stop('normal', [4401, 'unauthorized'])
      },
      handlePresence: ({ topic }, _state, ws) =>
        ws.push({ event: 'members', members: membersOf(topic) }),
      on: {
        event: {
          auth: async ({ token }, _state, ws) => ws.ok({ user: await Promise.resolve(token) }),
          whoami: (_message, { user }, ws) => ws.reply(user),
          open ({ room }, { user }, ws) {
            ws.subscribe(room)
            ws.track(room, user)
            return ws.reply(membersOf(room))
          }
        }
      }
    }
  })
}

type Chat = ContractOf<ReturnType<typeof defineChat>>

async function startChat (t: Test, websock: WebsockOptions = {}) {
  const server = await startServer(t, (app) => { app.get('/', defineChat(app)) }, {
    websock: { checkOrigin: false, ...websock }
  })
  const proxy = await startProxy(t, server.port)

  /** Authenticates with a first message, whose token comes from an async function. */
  function logIn (getToken: () => Promise<string>, options?: ClientOptions<Chat, 'event', 'ref'>) {
    let token = ''
    const client = connect<Chat>(async () => {
      token = await getToken()
      return `ws://127.0.0.1:${proxy.port}/`
    }, {
      ...ownWebSocket,
      ...options,
      firstWaitMs: 10,
      onOpen () { client.send({ event: 'auth', token }) }
    })
    t.teardown(() => client.close())
    return client
  }
  return { proxy, logIn }
}

const tokenOf = (user: string) => (): Promise<string> =>
  new Promise((resolve) => setImmediate(resolve, user))

void t.test('sends an async token before queued requests and joins', async (t) => {
  const { logIn } = await startChat(t)
  const client = logIn(tokenOf('ann'))
  const user = client.request({ event: 'whoami', padding: '' })
  const members = await new Promise<string[]>((resolve, reject) => {
    join(client, { event: 'open', room: 'a' }, {
      onJoin: ({ result }) => resolve(result), onError: reject
    })
  })
  t.strictSame([await user, members], ['ann', ['ann']])
})

void t.test('authenticates with a fresh token before it rejoins', async (t) => {
  const { logIn, proxy } = await startChat(t)
  let tokens = 0
  const client = logIn(async () => `token ${++tokens}`)
  const results: string[][] = []
  join(client, { event: 'open', room: 'a' }, { onJoin: ({ result }) => results.push(result) })
  await until(() => results.length === 1)
  proxy.cut()
  await until(() => results.length === 2)
  t.ok(results[1]?.includes('token 2'))
})

void t.test('rejects an invalid request with 400, and answers the next one', async (t) => {
  const { logIn } = await startChat(t)
  const client = logIn(tokenOf('ann'))
  const invalid = client.request({ event: 'whoami', padding: 'too long' })
  const valid = client.request({ event: 'whoami', padding: '' })
  await t.rejects(invalid, { name: 'ReplyError', statusCode: 400, message: /padding/ })
  t.equal(await valid, 'ann')
})

const msgpack: BinaryCodec = {
  opcode: 'binary', encode: (message) => encode(message), decode: (data) => decode(data)
}

for (const [name, options] of [['JSON', {}], ['MessagePack', { codec: msgpack }]] as const) {
  void t.test(`gives each join the member list of its own room, over ${name}`, async (t) => {
    const { logIn } = await startChat(t, options)
    const ann = logIn(tokenOf('ann'), options)
    const lists: Record<string, string[]> = {}
    for (const room of ['a', 'b']) {
      join(ann, { event: 'open', room }, {
        onJoin ({ result }) { lists[room] = result },
        onMessage ({ members }) { lists[room] = members }
      })
    }
    await until(() => lists['b'] !== undefined)

    const bob = join(logIn(tokenOf('bob'), options), { event: 'open', room: 'a' })
    await until(() => lists['a']?.length === 2)
    t.strictSame(lists, { a: ['ann', 'bob'], b: ['ann'] })

    bob.leave()
    await until(() => lists['a']?.length === 1)
    t.strictSame(lists, { a: ['ann'], b: ['ann'] })
  })
}
