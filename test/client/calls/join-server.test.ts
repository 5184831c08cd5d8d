// Calls and joins against a real route whose clients authenticate with their first message.
import type { TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import { decode, encode } from '@msgpack/msgpack'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { connect, createApi, joinRoom, type ClientOptions } from '../../../src/client/index.ts'
import {
  createProcedure, withTypeProvider, type BinaryCodec, type ContractOf, type WebsockOptions
} from '../../../src/index.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const procedure = createProcedure<{ State: { user: string }, TypeProvider: TypeBoxTypeProvider }>()
const Members = Type.Array(Type.String())

const procedures = {
  whoami: procedure.query({
    input: Type.Object({ padding: Type.String({ maxLength: 5 }) }),
    handler: (_input, { state }) => state.user
  }),
  open: procedure.join({
    input: Type.Object({ room: Type.String() }),
    output: Members,
    message: Members,
    async handler ({ room }, call) {
      const listMembers = (): string[] =>
        [...new Set(call.server.websock.presence(room).map(({ key }) => key))].sort()
      await call.subscribe(room, { handlePresence: () => call.send(listMembers()) })
      call.track(room, call.state.user)
      return listMembers()
    }
  })
}

const chat = withTypeProvider<TypeBoxTypeProvider>().defineWebsocketRoute({
  schema: {
    websocket: { receive: Type.Object({ event: Type.Literal('auth'), token: Type.String() }) }
  },
  websocketHandler: {
    init: (_args, ws) => ws.ok({ user: '' }),
    guard (message, { user }, ws) {
      if ('$call' in message && user === '') return ws.stop('normal', [4401, 'unauthorized'])
    },
    on: {
      event: {
        auth: async ({ token }, _state, ws) => ws.ok({ user: await Promise.resolve(token) })
      }
    },
    procedures
  }
})

type Chat = ContractOf<typeof chat>

async function startChat (t: Test, websock: WebsockOptions = {}) {
  const server = await startServer(t, (app) => { app.get('/', chat) }, {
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
      ...options,
      firstWaitMs: 10,
      onOpen () { client.send({ event: 'auth', token }) },
      // The token changes, but its user does not.
      scope: () => 'ann'
    })
    t.teardown(() => client.close())
    return createApi(client)
  }
  return { proxy, logIn }
}

const tokenOf = (user: string) => (): Promise<string> =>
  new Promise((resolve) => setImmediate(resolve, user))

void t.test('sends an async token before queued calls and joins', async (t) => {
  const { logIn } = await startChat(t)
  const api = logIn(tokenOf('ann'))
  const user = api.whoami({ padding: '' })
  const members = await new Promise<string[]>((resolve, reject) => {
    joinRoom(api.open, { room: 'a' }, {
      onJoin: ({ result }) => resolve(result), onError: reject
    })
  })
  t.strictSame([await user, members], ['ann', ['ann']])
})

void t.test('authenticates with a fresh token before it rejoins', async (t) => {
  const { logIn, proxy } = await startChat(t)
  let tokens = 0
  const api = logIn(async () => `token ${++tokens}`)
  const results: string[][] = []
  joinRoom(api.open, { room: 'a' }, { onJoin: ({ result }) => results.push(result) })
  await until(() => results.length === 1)
  proxy.cut()
  await until(() => results.length === 2)
  t.ok(results[1]?.includes('token 2'))
})

void t.test('rejects an invalid call with 400, and answers the next one', async (t) => {
  const { logIn } = await startChat(t)
  const api = logIn(tokenOf('ann'))
  const invalid = api.whoami({ padding: 'too long' })
  const valid = api.whoami({ padding: '' })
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
      joinRoom(ann.open, { room }, {
        onJoin ({ result }) { lists[room] = result },
        onMessage (members) { lists[room] = members }
      })
    }
    await until(() => lists['b'] !== undefined)

    const bob = joinRoom(logIn(tokenOf('bob'), options).open, { room: 'a' })
    await until(() => lists['a']?.length === 2)
    t.strictSame(lists, { a: ['ann', 'bob'], b: ['ann'] })

    bob.leave()
    await until(() => lists['a']?.length === 1)
    t.strictSame(lists, { a: ['ann'], b: ['ann'] })
  })
}
