import t from 'tap'
import { Type } from 'typebox'
import * as v from 'valibot'
import { z } from 'zod'
import * as mini from 'zod/mini'
import { outcomeOf, serve, type Compiler, type Library } from '../helpers/procedures/libraries.ts'
import { brief, procedure } from '../helpers/procedures/server.ts'
import { turns, until } from '../helpers/until.ts'

// tap fails a file that leaves a rejection unhandled, so every test here checks that too.

type IsFree = (name: string) => Promise<boolean>

const echo = (input: unknown): unknown => input
const reject = (): Promise<never> => Promise.reject(new Error('no database'))
const standard: Compiler = ({ schema }) => async (data) => {
  const { issues, value } = await schema['~standard'].validate(data)
  return issues === undefined ? { value } : { error: [{ instancePath: '/name' }] }
}

const SCHEMAS: Record<string, [Library | Compiler, (isFree: IsFree) => object]> = {
  'an async refine': ['zod', (isFree) =>
    z.object({ name: z.string().refine(async (name) => await isFree(name)) })],
  'a refine that returns a promise': ['zod', (isFree) =>
    z.object({ name: z.string().refine(isFree) })],
  'a superRefine': ['zod', (isFree) =>
    z.object({ name: z.string() }).superRefine(async ({ name }, context) => {
      if (!await isFree(name)) context.addIssue({ code: 'custom', path: ['name'] })
    })],
  'a transform': ['zod', (isFree) => z.object({
    name: z.string().transform(async (name) => await isFree(name) && name).pipe(z.string())
  })],
  'z.property': ['zod', (isFree) => z.object({ name: z.string() })
    .check(z.property('name', z.string().refine(async (name) => await isFree(name))))],
  'zod/mini': ['zod', (isFree) => mini.object({ name: mini.string().check(mini.refine(isFree)) })],
  valibot: ['valibot', (isFree) =>
    v.objectAsync({ name: v.pipeAsync(v.string(), v.checkAsync(isFree)) })],
  'zod with an async compiler': [standard, (isFree) =>
    z.object({ name: z.string().refine(isFree) })],
  'valibot with an async compiler': [standard, (isFree) =>
    v.objectAsync({ name: v.pipeAsync(v.string(), v.checkAsync(isFree)) })]
}

for (const [title, [library, buildSchema]] of Object.entries(SCHEMAS)) {
  void t.test(`validates an input once with ${title}`, async (t) => {
    const asked: string[] = []
    const guarded: unknown[] = []
    const input = buildSchema((name) => {
      asked.push(name)
      return name === 'unlucky' ? reject() : Promise.resolve(name !== 'taken')
    })
    const { api, caller, logs } = await serve(t, library, {
      claim: procedure.mutation({ input, handler: echo })
    }, { handler: { guard: (message: any) => { guarded.push(message.input) } } })

    for (const { claim } of [api, caller]) {
      t.strictSame(await claim({ name: 'ada', admin: true }), { name: 'ada' })
      t.match(await outcomeOf(claim({ name: 'taken' })), {
        statusCode: 400, issues: [{ path: ['name'] }]
      })
    }
    t.equal((await outcomeOf(api.claim({ name: 'unlucky' }))).statusCode, 500)
    await t.rejects(caller.claim({ name: 'unlucky' }), { message: 'no database' })
    t.strictSame(asked, ['ada', 'taken', 'ada', 'taken', 'unlucky', 'unlucky'])
    t.strictSame(guarded, [{ name: 'ada' }])
    t.match(logs, [{ procedure: 'claim', err: { message: 'no database' } }])
  })
}

void t.test('validates an input with the $async of Ajv', async (t) => {
  const input = Type.Object({ error: Type.String() }, { $async: true })
  const { api } = await serve(t, 'typebox', { report: procedure.query({ input, handler: echo }) })
  t.strictSame(await api.report({ error: 'none' }), { error: 'none' })
  t.match(await outcomeOf(api.report({})), { statusCode: 400, issues: [{ path: ['error'] }] })
})

void t.test('handles the rejections that zod itself abandons', async (t) => {
  const fail = (): never => { throw new Error('a bug') }
  const inputs = {
    twice: z.object({ a: z.string().refine(reject).refine(reject) }),
    thenThrows: z.object({ a: z.string().refine(reject), b: z.string().transform(fail) }),
    laterCheckThrows: z.object({ a: z.string().refine(reject).refine(fail) }),
    inUnion: z.object({ a: z.union([z.string().refine(reject), z.string()]) }),
    atStartup: z.any().refine(reject),
    custom: z.custom(reject)
  }
  const { api } = await serve(t, 'zod', Object.fromEntries(Object.entries(inputs)
    .map(([name, input]) => [name, procedure.query({ input, handler: () => 200 })])))
  const outcomes = await Promise.all(Object.keys(inputs)
    .map((name) => api[name]({ a: 'a', b: 'b' }).catch((error: any) => error.statusCode)))
  t.strictSame(outcomes, [500, 500, 500, 500, 500, 500])
  await turns()
})

void t.test('a schema with a synchronous refinement keeps its meaning', async (t) => {
  let count = 0
  const Tree: z.ZodType = z.object({
    id: z.number().default(() => ++count),
    name: z.string().refine((name) => name !== '', 'is empty'),
    get children () { return z.array(Tree).optional() }
  })
  const { api } = await serve(t, 'zod', { save: procedure.query({ input: Tree, handler: echo }) })
  count = 0
  t.strictSame(await api.save({ name: 'a', more: 1 }), { id: 1, name: 'a' })
  t.strictSame(await api.save({ id: 0, name: 'a', children: [{ name: 'b' }] }), {
    id: 0, name: 'a', children: [{ id: 2, name: 'b' }]
  })
  t.match(await outcomeOf(api.save({ name: 'a', children: [{ name: '' }] })), {
    issues: [{ path: ['children', '0', 'name'], message: 'is empty' }]
  })
})

async function serveGated (t: Parameters<typeof serve>[0], handler: object = {}) {
  const gates: Array<(isValid: boolean) => void> = []
  const ran: string[] = []
  const input = z.string().refine(() => new Promise((resolve) => gates.push(resolve)))
  const definition = { input, handler: (name: string) => { ran.push(name) } }
  const app = await serve(t, 'zod', {
    read: procedure.query(definition),
    write: procedure.mutation(definition),
    plain: procedure.mutation({ handler: () => { ran.push('plain') } })
  }, { handler })
  const pass = async (): Promise<void> => {
    await until(() => gates.length > 0)
    gates.shift()?.(true)
  }
  return { ...app, peer: await app.connectPeer(), gates, ran, pass }
}

void t.test('validation runs in the turn of its call, one at a time', async (t) => {
  const { peer, server, gates, ran, pass } = await serveGated(t)
  peer.call('write', 1, 'first')
  peer.call('read', 2, 'second')
  peer.call('plain', 3)
  await until(() => server.app.websock.stats().routes['/']?.messagesReceived === 3)
  t.equal(gates.length, 1)
  await pass()
  await pass()
  t.strictSame((await peer.take(3)).map(brief), ['1 ok', '2 ok', '3 ok'])
  t.strictSame(ran, ['first', 'second', 'plain'])
})

void t.test('a call that is cancelled during its validation does not start', async (t) => {
  const { peer, server, ran, pass } = await serveGated(t)
  peer.call('read', 1, 'cancelled')
  peer.leave(1)
  await until(() => server.app.websock.stats().routes['/']?.messagesReceived === 2)
  await pass()
  t.equal(brief(await peer.next()), '1 499')
  t.strictSame(ran, [])
})

for (const [cause, close] of [
  ['the server closes', (ws: any) => ws.close(4401)],
  ['the connection fails', (ws: any) => ws.run(reject)]
] as const) {
  void t.test(`a call is discarded if ${cause} during its validation`, async (t) => {
    const sockets: any[] = []
    const events: string[] = []
    const { peer, gates, ran, pass } = await serveGated(t, {
      init: (_request: unknown, ws: unknown) => { sockets.push(ws) },
      guard: () => { events.push('guard') },
      terminate: () => { events.push('terminate') }
    })
    peer.call('write', 1, 'late')
    await until(() => gates.length === 1 && sockets.length === 2)
    for (const ws of sockets) close(ws)
    await pass()
    await until(() => events.length === 2)
    t.strictSame({ events, ran }, { events: ['terminate', 'terminate'], ran: [] })
  })
}

const ASYNC_OUTPUTS: Record<string, [Library, object]> = {
  refinement: ['zod', z.object({ a: z.string().refine(reject) })],
  'refinement of the root': ['zod', z.any().superRefine(reject)],
  transform: ['zod', z.object({ a: z.string().transform(reject) })],
  codec: ['zod', z.object({
    a: z.codec(z.string(), z.string(), { decode: reject, encode: reject })
  })]
}

for (const [title, [library, schema]] of Object.entries(ASYNC_OUTPUTS)) {
  void t.test(`an async ${title} in what is sent fails the call, and says why`, async (t) => {
    const value = { a: 'a' }
    const { caller } = await serve(t, library, {
      get: procedure.query({ output: schema, handler: () => value }),
      feed: procedure.stream({ message: schema, async * handler () { yield value } }),
      fail: procedure.query({
        errors: { NO: schema }, handler: (_input, call) => call.error('NO', value)
      })
    })
    for (const call of [() => caller.get(), () => caller.feed().next(), () => caller.fail()]) {
      t.match(await outcomeOf(call()), {
        code: 'FST_WEBSOCK_UNSENDABLE', cause: { message: /must be synchronous/ }
      })
    }
    await turns()
  })
}

void t.test('an async string format never accepts an invalid input', async (t) => {
  const isFree = async (name: string): Promise<boolean> => name !== 'taken'
  const serveWith = (format: IsFree) => serve(t, 'zod', {
    claim: procedure.query({ input: z.stringFormat('free', format), handler: echo })
  })
  for (const format of [isFree, (name: string) => isFree(name)]) {
    const { api } = await serveWith(format)
    t.equal((await outcomeOf(api.claim('taken'))).statusCode, 400)
  }
})
