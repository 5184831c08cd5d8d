import { runInNewContext } from 'node:vm'
import t from 'tap'
import { Type } from 'typebox'
import { z } from 'zod'
import { joinRoom } from '../../../src/client/index.ts'
import { outcomeOf, serve, type Library } from '../../helpers/procedures/libraries.ts'
import { procedure, start } from '../../helpers/procedures/server.ts'
import { until } from '../../helpers/until.ts'

void t.test('a forgotten z.object or Type.Object is named as the cause', async (t) => {
  const slips: Array<[Library, object]> = [
    ['zod', { input: { name: z.string() } }],
    ['zod', { output: { name: z.string() } }],
    ['zod', { input: { items: z.array(z.string()) } }],
    ['typebox', { input: { name: Type.String() } }]
  ]
  for (const [library, schemas] of slips) {
    const get = procedure.query({ ...schemas, handler () {} })
    await t.rejects(serve(t, library, { get }), {
      code: 'FST_WEBSOCK_INVALID_SCHEMA', message: /plain object of schemas.*z\.object/
    })
  }
})

void t.test('a bare state from init is answered with ws.ok(state)', async (t) => {
  const { logs } = await serve(t, 'zod', {}, { handler: { init: () => ({ user: 'ada' }) } })
  await until(() => logs.length > 0)
  t.match(logs[0], { err: { message: /got an object with user.*returns ws\.ok\(state\)$/ } })
})

void t.test('a join whose topic name is invalid fails with 400, which is final', async (t) => {
  const { connectPeer, logs } = await serve(t, 'zod', {
    room: procedure.join({
      input: z.string().optional(),
      message: z.string(),
      handler: (name, call) => call.subscribe(name)
    })
  })
  const peer = await connectPeer()
  for (const name of ['', 'x'.repeat(1025), '\ud800']) {
    t.match((await peer.enter('room', 1, name)).error, {
      statusCode: 400, code: 'FST_WEBSOCK_INVALID_TOPIC', message: /1 to 1024.*limit that/
    })
  }
  t.match(logs[0], { procedure: 'room', err: { code: 'FST_WEBSOCK_INVALID_TOPIC' } })
  t.equal((await peer.enter('room', 1)).error.statusCode, 500, 'no string is a bug of the server')
})

void t.test('a client does not retry the join of an empty topic name', async (t) => {
  let runs = 0
  const { api } = await serve(t, 'zod', {
    room: procedure.join({
      input: z.object({ id: z.string() }),
      message: z.string(),
      handler ({ id }, call) {
        runs++
        return call.subscribe(id)
      }
    })
  })
  const statuses: unknown[] = []
  joinRoom(api.room, { id: '' }, { onError: (error: any) => statuses.push(error.statusCode) })
  await until(() => statuses.length > 0, 'the final error')
  t.strictSame({ runs, statuses }, { runs: 1, statuses: [400] })
})

void t.test('a middleware may return a plain object of another realm', async (t) => {
  const withUser = procedure.use(() => runInNewContext('({ user: "ada" })'))
  const withInstance = procedure.use(() => runInNewContext('new (class User {})()'))
  const { api } = await serve(t, 'zod', {
    whoAmI: withUser.query({ handler: (_input, { context }) => context.user }),
    instance: withInstance.query({ handler () {} })
  })
  t.equal(await api.whoAmI(), 'ada')
  t.equal((await outcomeOf(api.instance())).statusCode, 500)
})

const PROCEDURES = {
  get: procedure.query({ handler: () => ({ m: new Map() }) }),
  typed: procedure.query({
    output: { type: 'object', properties: { id: { type: 'string' } }, required: ['id'] },
    handler: () => ({})
  }),
  feed: procedure.stream({ async * handler () { yield 1 } }),
  room: procedure.join({ handler: () => null })
}

void t.test('the log of an unsendable output states its cause once', async (t) => {
  const { peer, logs } = await start(t, PROCEDURES)
  await peer.ask('get')
  await peer.ask('typed')
  t.strictSame(logs.map(({ err }) => err?.message), [
    'Cannot be sent: the output of `get`: JSON cannot hold the Map at result/m: convert it first',
    'Cannot be sent: the output of `typed`: "id" is required!'
  ])
})

void t.test('the reply to an unknown path names it, truncated', async (t) => {
  const { peer } = await start(t, PROCEDURES)
  const unknown = (path: string): string =>
    `This route has no procedure "${path}": check the path, and that the server is up to date`
  const PATHS: Array<[unknown, string]> = [
    ['cards.mvoe', unknown('cards.mvoe')],
    ['a\nb', unknown('a\\nb')],
    ['x'.repeat(5000), unknown(`${'x'.repeat(100)}…`)],
    [{ toString: null }, 'message/$call must name a procedure']
  ]
  for (const [$call, expected] of PATHS) {
    peer.send({ $call, ref: 1 })
    t.equal((await peer.next()).error.message, expected)
  }
})

void t.test('the reply to a call of the wrong kind names the function to use', async (t) => {
  const { peer } = await start(t, PROCEDURES)
  t.equal((await peer.ask('feed')).error.message, 'message/kind must be stream: use `readStream`')
  t.equal((await peer.ask('room')).error.message, 'message/kind must be join: use `joinRoom`')
  t.equal(
    (await peer.enter('get', 1)).error.message,
    'message/kind must be absent: call a query or a mutation directly'
  )
})
