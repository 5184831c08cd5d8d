import Fastify from 'fastify'
import { Type, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import t, { type Test } from 'tap'
import websock, { typed, withTypeProvider, type PresenceDiff } from '../../src/index.ts'
import { connect, drive } from '../../src/testing/index.ts'
import { buildApp } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const { defineWebsocketRoute } = withTypeProvider<TypeBoxTypeProvider>()

const ended: unknown[] = []

const counter = defineWebsocketRoute({
  schema: {
    params: Type.Object({ room: Type.String({ maxLength: 9 }), step: Type.Integer() }),
    querystring: Type.Object({
      tag: Type.Optional(Type.Array(Type.String())),
      from: Type.Optional(Type.Integer({ default: 0 }))
    }),
    websocket: {
      receive: Type.Union([
        Type.Object({ event: Type.Literal('add'), n: Type.Integer() }),
        Type.Object({ event: Type.Literal('later') }),
        Type.Object({ event: Type.Literal('stop') }),
        Type.Object({ event: Type.Literal('throw') })
      ]),
      send: typed<{ event: string, n?: number, text?: string }>(),
      info: Type.Union([Type.Literal('tick'), Type.Literal('late'), Type.Literal('later still')])
    }
  },
  websocketHandler: {
    init ({ params, query, request }, ws) {
      ws.postInterval('tick', 1000)
      ws.subscribe(params.room)
      return ws.push(
        { event: 'hello', text: `${params.room} ${(query.tag ?? []).join()} ${request.ip}` },
        { step: params.step, n: query.from ?? -1 }
      )
    },
    on: {
      event: {
        async add ({ n }, state, ws) {
          await new Promise(setImmediate)
          return ws.push({ event: 'sum', n: state.n + n }, { ...state, n: state.n + n })
        },
        later: (_message, _state, ws) => { ws.postAfter('late', 500) },
        stop: (_message, _state, ws) => ws.stop('normal', [4000, 'enough'], { event: 'bye' }),
        throw: () => { throw new Error('mine') }
      }
    },
    handleInfo (info, state, ws) {
      if (info === 'late') ws.postAfter('later still', 100)
      return ws.push({ event: info }, { ...state, n: state.n + (info === 'tick' ? state.step : 0) })
    },
    handleControl: ({ opcode }, _state, ws) => ws.push({ event: opcode }),
    handleDrain: ({ timeoutMs }, _state, ws) => ws.push({ event: 'drain', n: timeoutMs }),
    handleGap: ({ ms }, _state, ws) => ws.push({ event: 'gap', n: ms }),
    handlePresence: ({ joins }, _state, ws) =>
      ws.push(joins.map(({ key }) => ({ event: 'joined', text: key }))),
    terminate: (reason) => { ended.push(reason) }
  }
})

const params = { room: 'a b/c', step: 2 }

async function build (t: Test) {
  const { app } = buildApp(t)
  await app.register(websock)
  return app
}

void t.test('passes params and query to init, converted as in a real request', async (t) => {
  await using driven = await drive(counter, { params, query: { tag: ['x', 'y'], from: 5 } })
  const { step, n }: { step: number, n: number } = driven.state
  t.strictSame({ step, n }, { step: 2, n: 5 })
  t.strictSame(driven.sent, [{ event: 'hello', text: 'a b/c x,y 127.0.0.1' }])
  t.equal(driven.end, undefined)
})

void t.test('fills in the defaults of the query string', async (t) => {
  await using driven = await drive(counter, { params })
  t.equal(driven.state.n, 0)
})

void t.test('each step resolves with the messages that it caused', async (t) => {
  await using driven = await drive(counter, { params })
  t.strictSame(await driven.receive({ event: 'add', n: 3 }), [{ event: 'sum', n: 3 }])
  t.strictSame(await driven.post('late'), [{ event: 'late' }])
  t.strictSame(await driven.ping('x'), [{ event: 'ping' }])
  t.strictSame(await driven.drain({ timeoutMs: 7 }), [{ event: 'drain', n: 7 }])
  t.strictSame(await driven.gap({ ms: 8 }), [{ event: 'gap', n: 8 }])
  const joins = [{ key: 'ann', meta: null, address: 'x' }]
  t.strictSame(await driven.presence({ topic: 'a', joins, leaves: [] }), [
    { event: 'joined', text: 'ann' }
  ])
})

void t.test('settled returns the messages of a broadcast', async (t) => {
  await using driven = await drive(counter, { params })
  driven.app.websock.broadcast(params.room, { event: 'news' })
  t.strictSame(await driven.settled(), [{ event: 'news' }])
})

void t.test('post checks the type of an info only at compile time', async (t) => {
  await using driven = await drive(counter, { params })
  // @ts-expect-error -- not an info of the route
  t.strictSame(await driven.post('other'), [{ event: 'other' }])
})

void t.test('presence fills in first and last where they are missing', async (t) => {
  const marks: object[] = []
  await using driven = await drive({
    websocketHandler: {
      handlePresence ({ joins, leaves }: PresenceDiff) {
        for (const { first } of joins) marks.push({ first })
        for (const { last } of leaves) marks.push({ last })
      }
    }
  })
  const phone = { key: 'ann', meta: null, address: 'phone' }
  const laptop = { key: 'ann', meta: null, address: 'laptop' }
  for (const [joins, leaves, expected] of [
    [[phone], [], [{ first: true }]],
    [[laptop], [], [{ first: false }]],
    [[phone], [phone], [{ first: false }, { last: false }]],
    [[], [phone], [{ last: false }]],
    [[], [laptop], [{ last: true }]],
    [[{ ...phone, first: false }], [], [{ first: false }]]
  ] as const) {
    await driven.presence({ topic: 'room', joins, leaves })
    t.strictSame(marks.splice(0), expected)
  }
})

void t.test('advance fires due timers in order, including those that they set', async (t) => {
  await using driven = await drive(counter, { params })
  t.strictSame(await driven.advance(999), [])
  t.strictSame(await driven.advance(1), [{ event: 'tick' }])
  t.strictSame(await driven.receive({ event: 'later' }), [])
  t.strictSame(await driven.advance(2000), [
    { event: 'late' }, { event: 'later still' }, { event: 'tick' }, { event: 'tick' }
  ])
  t.equal(driven.state.n, 6)
})

void t.test('advance fires no timers after the connection has closed', async (t) => {
  await using driven = await drive(counter, { params })
  t.strictSame(await driven.receive({ event: 'stop' }), [{ event: 'bye' }])
  t.strictSame(await driven.advance(10_000), [])
})

void t.test('advance rejects a negative or infinite duration', async (t) => {
  await using driven = await drive(counter, { params })
  for (const ms of [Infinity, NaN, -1]) {
    await t.rejects(driven.advance(ms), { code: 'FST_WEBSOCK_INVALID_OPTION' }, `${ms}`)
  }
})

void t.test('reports the reason and the close frame when the server closes', async (t) => {
  const cases = [
    [{ event: 'stop' }, { type: 'normal' }, [4000, 'enough']],
    [{ event: 'throw' }, { type: 'error', error: { message: 'mine' }, code: 1011 }, [1011, '']],
    [{ event: 'add', n: 'x' }, { type: 'error', code: 1008 }, [1008, 'message does not match']]
  ] as const
  for (const [message, end, closed] of cases) {
    ended.length = 0
    await using driven = await drive(counter, { params })
    await driven.receive(message as never)
    t.match(driven.end, end)
    t.strictSame(Object.values(await driven.closed), closed)
    t.match(ended, [end])
  }
})

void t.test('steps reject after the connection has closed', async (t) => {
  await using driven = await drive(counter, { params })
  await driven.receive({ event: 'stop' })
  await t.rejects(driven.post('tick'), /the mailbox refused the info/)
  await t.rejects(driven.gap({ ms: 1 }), /or the connection has ended/)
  await t.rejects(driven.receive({ event: 'stop' }), /the connection has ended/)
})

void t.test('disconnect closes with a code and a reason', async (t) => {
  await using driven = await drive(counter, { params })
  await driven.disconnect(4001, 'bye')
  t.strictSame(driven.end, { type: 'remote', code: 4001, reason: 'bye' })
})

void t.test('cut drops the connection without a close frame', async (t) => {
  await using driven = await drive(counter, { params })
  await driven.cut()
  t.strictSame(driven.end, { type: 'remote', code: 1006, reason: '' })
})

void t.test('a step stops waiting for a blocked terminate after timeoutMs', async (t) => {
  let release = (): void => {}
  const terminate = (): Promise<void> => new Promise((resolve) => { release = resolve })
  await using driven = await drive({ websocketHandler: { terminate } }, { timeoutMs: 500 })
  await t.resolves(driven.disconnect())
  release()
})

void t.test('receiveRaw sends a frame without encoding it', async (t) => {
  await using driven = await drive(counter, { params })
  await driven.receiveRaw(Buffer.from('x'))
  t.match(await driven.closed, { code: 1007 })
})

void t.test('runs the hooks of a given app', async (t) => {
  const app = await build(t)
  await app.register(async (child) => {
    child.addHook('preHandler', async ({ headers }, reply) => {
      if (headers['x-key'] !== 'k') return reply.code(401).send('who are you')
    })
    child.get('/rooms/:room/:step', counter)
  }, { prefix: '/v1' })
  await t.rejects(
    drive(counter, { app, params }),
    /the upgrade of \/v1\/rooms\/a%20b%2Fc\/2 was refused: 401 who are you/
  )
  await t.resolves(drive(counter, { app, params, headers: { 'x-key': 'k' } }))
})

void t.test('the connections of one app share its topics, clock and shutdown', async (t) => {
  const app = await build(t)
  app.get('/:room/:step', counter)
  const one = await drive(counter, { app, params })
  const two = await drive(counter, { app, params })
  app.websock.broadcast(params.room, { event: 'news' })
  t.strictSame(await one.settled(), [{ event: 'news' }])
  await one.advance(1000)
  t.strictSame(await two.settled(), [{ event: 'news' }, { event: 'tick' }])
  await app.close()
  t.strictSame([one.end, two.end], [{ type: 'shutdown' }, { type: 'shutdown' }])
})

void t.test('url selects one of several routes with the same options', async (t) => {
  const route = defineWebsocketRoute({
    websocketHandler: { init: ({ request }, ws) => ws.push(request.url) }
  })
  const app = await build(t)
  app.get('/v1', route)
  app.get('/v2', route)
  t.strictSame((await drive(route, { app })).sent, ['/v1'])
  t.strictSame((await drive(route, { app, url: '/v2' })).sent, ['/v2'])
  await t.rejects(drive(route, { app, url: '/v3' }), /does not have this route at \/v3/)
})

void t.test('rejects invalid params', async (t) => {
  const tooLong = { room: 'much too long', step: 1 }
  await t.rejects(drive(counter, { params: tooLong }), /refused: 400 {.*params\/room/)
})

void t.test('rejects an app without the plugin or the route', async (t) => {
  await t.rejects(drive(counter, { app: Fastify(), params }), /an app without fastify-websock/)
  await t.rejects(drive(counter, { app: await build(t), params }), /does not have this route/)
})

void t.test('says that the route needs the same handler object', async (t) => {
  const buildRoute = () => defineWebsocketRoute({
    websocketHandler: { init: (_args, ws) => ws.push('hello') }
  })
  const mounted = buildRoute()
  const app = await build(t)
  app.get('/', { ...mounted })
  await t.rejects(drive(buildRoute(), { app }), /with the same `websocketHandler` object/)
  t.strictSame((await drive(mounted, { app })).sent, ['hello'])
})

void t.test('rejects and closes the connection when init does not finish', async (t) => {
  let signal: AbortSignal | undefined
  const init = (_args: unknown, ws: { signal: AbortSignal }) =>
    new Promise(() => { ({ signal } = ws) })
  const route = { websocketOptions: { terminateTimeoutMs: 50 }, websocketHandler: { init } }
  await t.rejects(drive(route, { timeoutMs: 300 }), /a callback still runs after 300 ms/)
  t.equal(signal?.aborted, true)
})

void t.test('a step rejects when the handler has no callback for it', async (t) => {
  await using driven = await drive({ websocketHandler: { handleIn () {} } })
  const presence = driven.presence({ topic: 'a', joins: [], leaves: [] })
  await t.rejects(presence, /no handler for the presence/)
})

void t.test('a step rejects when the client cannot decode a frame', async (t) => {
  await using driven = await drive(defineWebsocketRoute({
    websocketHandler: { handleIn: (_message, _state, ws) => ws.push(Buffer.from('bytes')) }
  }))
  const notUnderstood = /did not understand a frame: .*\(option `codec`\)[^]*← binary 5 bytes/
  await t.rejects(driven.receiveRaw('hello'), notUnderstood)
})

void t.test('drive and connect accept a codec for each subprotocol', async (t) => {
  const codec = {
    list: {
      opcode: 'text',
      decodeAll: (text: string) => text.split(' ').map(Number),
      encode: (list: number[]) => list.join(' ')
    },
    mixed: { decode: Number, encode: (n: number) => n > 9 ? Buffer.from(`${n}`) : `${n}` }
  } as const
  const route = defineWebsocketRoute({
    schema: { websocket: { receive: typed<number>(), send: typed<unknown>() } },
    websocketOptions: { codec, checkOrigin: false },
    websocketHandler: {
      handleIn: (n, _state, ws) => ws.push(ws.subprotocol === 'list' ? [[n, n + 1]] : n * 2)
    }
  })
  await using list = await drive(route, { codec })
  t.strictSame(await list.receiveRaw('1 5'), [1, 2, 5, 6])
  await using mixed = await drive(route, { codec, subprotocols: ['mixed'] })
  t.strictSame([await mixed.receive(4), await mixed.receive(50)], [[8], [100]])
  const app = await build(t)
  app.get('/', route)
  await using client = await connect(app, '/', { codec })
  client.sendRaw('7')
  t.strictSame([client.subprotocol, await client.next(), await client.next()], ['list', 7, 8])
})

void t.test('a step waits for a callback while a task awaits ws.ask', async (t) => {
  const asking = defineWebsocketRoute({
    schema: { websocket: { receive: typed<string>(), send: typed<{ text: string }>() } },
    websocketHandler: {
      init: (_args, ws) => { ws.run(() => ws.ask({ text: 'allow?' })) },
      handleIn: async (text, _state, ws) => {
        await new Promise((resolve) => { setTimeout(resolve, 20) })
        return ws.push({ text })
      }
    }
  })
  await using driven = await drive(asking)
  t.match(await driven.receive('hello'), [{ text: 'hello' }])
})

const answers: unknown[] = []

const confirming = defineWebsocketRoute({
  schema: {
    websocket: {
      receive: typed<{ event: 'delete' }>(),
      send: typed<{ event: 'confirm' }>(),
      answer: Type.Object({ allow: Type.Boolean() })
    }
  },
  websocketHandler: {
    handleIn: async (_message, _state, ws) => {
      answers.push(await ws.ask({ event: 'confirm' }).catch(String))
    }
  }
})

void t.test('a step can answer a question of ws.ask', async (t) => {
  await using driven = await drive(confirming)
  const [question] = await driven.receive({ event: 'delete' })
  t.match(question, { event: 'confirm', ref: String })
  t.strictSame(await driven.receive({ allow: true, ref: question?.ref }), [])
  t.strictSame(answers.splice(0), [{ allow: true }])
})

void t.test('advance lets a question time out', async (t) => {
  await using driven = await drive(confirming)
  await driven.receive({ event: 'delete' })
  await driven.advance(9_999)
  t.strictSame(answers, [])
  await driven.advance(1)
  t.match(answers.pop(), /10000 ms have passed/)
})

void t.test('connect can answer a question on an app that is being driven', async (t) => {
  await using driven = await drive(confirming)
  await using client = await connect<typeof confirming>(driven.app, '/')
  client.send({ event: 'delete' })
  const { ref } = await client.next('confirm')
  client.send({ allow: false, ref })
  await until(() => answers.length > 0)
  t.strictSame(answers.splice(0), [{ allow: false }])
})
