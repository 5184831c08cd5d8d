// The types of `publish` demand an info's output form, which must not be transformed again.
import { validatorCompiler } from 'fastify-type-provider-zod'
import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { MemoryNetwork } from '../../src/engines/memory-engine.ts'
import { connect } from '../helpers/client.ts'
import { startServer, type Teardown } from '../helpers/server.ts'
import { turns, until, watchProcess } from '../helpers/until.ts'

type StandardSchema = z.ZodType | v.GenericSchema

const standardCompiler = ({ schema }: { schema: StandardSchema }) => (data: unknown): unknown => {
  const result = schema['~standard'].validate(data)
  if (result instanceof Promise) return result
  return result.issues === undefined ? { value: result.value } : { error: result.issues }
}

/** Publishes an info on one node, and returns what a connection of another node receives. */
async function relay (
  t: Teardown, info: StandardSchema, published: object, compiler: unknown = validatorCompiler
): Promise<unknown> {
  const network = new MemoryNetwork()
  const received: unknown[] = []
  const worker = await startServer(t, () => {}, { websock: { engine: network.createEngine() } })
  const server = await startServer(t, (app) => {
    app.get('/', {
      validatorCompiler: compiler as never,
      schema: { websocket: { info: info as never } },
      websocketHandler: { handleInfo (job: unknown) { received.push(job) }, init: subscribe }
    } as never)
  }, { websock: { engine: network.createEngine() } })
  await connect(t, server.url('/'))
  await until(() => server.app.websock.stats().subscriptions === 1)
  await turns()
  const startupWarnings = server.logs.length
  worker.app.websock.publish('jobs', published)
  await until(() => received.length > 0 || server.logs.length > startupWarnings)
  return received[0]
}

function subscribe (_args: unknown, ws: { subscribe: (topic: string) => void }): void {
  ws.subscribe('jobs')
}

class Id {
  constructor (readonly text: string) {}
  toJSON (): string { return this.text }
}

class Item {
  readonly price: number
  constructor (cents: number) { this.price = cents / 100 }
}

const HREF = 'https://a.example/'
const price = z.number().transform((cents) => cents / 100)
const link = z.string().transform((href) => new URL(href))
const wrapped = z.unknown().transform((body) => [body])

/** Each schema with an info that arrives as its JSON. */
const OUTPUTS: Record<string, [StandardSchema, object, compiler?: unknown]> = {
  'a price beside a URL': [z.object({ price, link }), { price: 12.5, link: new URL(HREF) }],
  'a price beside a class with toJSON': [
    z.object({ price, id: z.string().transform((text) => new Id(text)) }),
    { price: 12.5, id: new Id('a') }
  ],
  'a class that converts its argument': [
    z.object({ price: z.number() }).transform((item) => new Item(item.price)), new Item(1250)
  ],
  'a string that was parsed from JSON': [
    z.object({ value: z.string().transform((json): unknown => JSON.parse(json)) }), { value: '123' }
  ],
  'a value that was wrapped in an array': [z.object({ body: wrapped }), { body: ['a'] }],
  'a wrapped value beside a URL': [
    z.object({ body: wrapped, link }), { body: ['a'], link: new URL(HREF) }
  ],
  'an object that was wrapped in another': [
    z.looseObject({}).transform((data) => ({ data })), { data: { a: 1 } }
  ],
  'a renamed field': [
    z.object({ user: z.string().optional() })
      .transform(({ user }) => user === undefined ? { isGuest: true } : { name: user }),
    { name: 'ann' }
  ],
  'an object that its transform mutates': [
    z.object({
      item: z.custom<{ price: number }>().transform((item) =>
        Object.assign(item, { price: item.price / 100 }))
    }),
    { item: { price: 12.5 } }
  ],
  'an async transform, with a Standard Schema compiler': [
    z.object({ user: z.string().transform(async (name) => name) }),
    { user: 'ann' },
    standardCompiler
  ],
  'a price beside a URL, with valibot': [
    v.object({
      price: v.pipe(v.number(), v.transform((cents) => cents / 100)),
      link: v.pipe(v.string(), v.transform((href) => new URL(href)))
    }),
    { price: 12.5, link: new URL(HREF) },
    standardCompiler
  ],
  'a class that converts its argument, with valibot': [
    v.pipe(v.object({ price: v.number() }), v.transform((item) => new Item(item.price))),
    new Item(1250),
    standardCompiler
  ]
}

for (const [title, [schema, info, compiler]] of Object.entries(OUTPUTS)) {
  void t.test(`is delivered as published: ${title}`, async (t) => {
    t.strictSame(await relay(t, schema, info, compiler), JSON.parse(JSON.stringify(info)))
  })
}

const lookUp = (id: string): Promise<never> => Promise.reject(new Error(`no such user: ${id}`))
const REJECTING = {
  'an async transform': z.string().transform(async (id) => await lookUp(id)),
  'a transform that returns a promise': z.string().transform(lookUp),
  'an async refinement of the input': z.string().refine(lookUp).transform((id) => id)
}

for (const [title, user] of Object.entries(REJECTING)) {
  void t.test(`causes no unhandled rejection: ${title}`, async (t) => {
    const rejections = watchProcess(t, 'unhandledRejection')
    t.strictSame(await relay(t, z.object({ user }), { user: 'Ann' }), { user: 'Ann' })
    await turns()
    t.strictSame(rejections, [])
  })
}

void t.test('a class is restored if that changes nothing else', async (t) => {
  t.strictSame(await relay(t, z.object({ link }), { link: HREF }), { link: new URL(HREF) })
})
