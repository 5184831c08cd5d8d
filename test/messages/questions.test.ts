import { Type } from '@fastify/type-provider-typebox'
import { decode, encode } from '@msgpack/msgpack'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t from 'tap'
import { z } from 'zod'
import { typed, type MixedCodec } from '../../src/index.ts'
import { connect, type Client } from '../helpers/client.ts'
import { startUntyped, type Teardown } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const strict = { additionalProperties: false }
const text = Type.String()
const ref = Type.String()

interface Asked {
  readonly client: Client
  readonly question: { readonly ref: string }
  /** The messages that reached `handleIn`. */
  readonly handled: unknown[]
  /** Resolves with the answer, or with the message of the error. */
  readonly outcome: () => Promise<unknown>
}

/** Connects to a route that immediately asks the question. */
async function ask (
  t: Teardown, websocket: object, question: unknown = { text: 'pay?' }, codec?: object
): Promise<Asked> {
  const handled: unknown[] = []
  let outcome: unknown
  const usesZod = Object.values(websocket).some((schema) => schema instanceof z.ZodType)
  const server = await startUntyped(t, {
    ...usesZod && { validatorCompiler, serializerCompiler },
    websocketOptions: { codec: codec as never },
    schema: { websocket: { receive: typed(), send: typed(), ...websocket } },
    websocketHandler: {
      init (_args, ws) {
        ws.run(async () => {
          outcome = await ws.ask(question).catch((error: Error) => error.message)
        })
      },
      handleIn: (message) => { handled.push(message) }
    }
  })
  const client = await connect(t, server.url('/'))
  const frame = await client.next()
  return {
    client,
    handled,
    question: typeof frame === 'string' ? JSON.parse(frame) : decode(frame),
    async outcome () {
      await until(() => outcome !== undefined)
      return outcome
    }
  }
}

/** Each of these describes `{ text }`, and treats `ref` differently. */
const SCHEMAS: Readonly<Record<string, object>> = {
  'a strict union': Type.Union([Type.Object({ n: text }, strict), Type.Object({ text }, strict)]),
  'a union that requires ref':
    Type.Union([Type.Object({ n: text, ref }, strict), Type.Object({ text, ref }, strict)]),
  'a strict member before a lenient one':
    Type.Union([Type.Object({ text }, strict), Type.Object({})]),
  'a member with ref before a lenient one':
    Type.Union([Type.Object({ text, ref }), Type.Object({})]),
  'a strict zod object': z.strictObject({ text: z.string() }),
  'a zod union that requires ref': z.union([
    z.strictObject({ n: z.string() }), z.strictObject({ text: z.string(), ref: z.string() })
  ]),
  'a zod member with ref before a lenient one':
    z.union([z.object({ text: z.string(), ref: z.string() }), z.object({})])
}

for (const [name, schema] of Object.entries(SCHEMAS)) {
  void t.test(`sends a whole question with its ref through ${name}`, async (t) => {
    for (const codec of [undefined, { opcode: 'binary', encode, decode }]) {
      const { question } = await ask(t, { send: schema }, { text: 'pay?' }, codec)
      t.strictSame(question, { text: 'pay?', ref: question.ref })
      t.match(question.ref, /^\d{15}$/)
    }
  })

  void t.test(`accepts a whole answer through ${name}`, async (t) => {
    const { client, question, outcome } = await ask(t, { answer: schema })
    client.send({ text: 'yes', ref: question.ref })
    t.hasStrict(await outcome(), { text: 'yes' })
  })
}

const Progress = Type.Object({ of: text, percent: Type.Integer() })
const update = { receive: Progress, answer: Type.Object({ version: Type.Integer() }) }

void t.test('a valid message that mentions the ref reaches the handler', async (t) => {
  const { client, question, handled, outcome } = await ask(t, update)
  const progress = { of: question.ref, percent: 50 }
  client.send(progress)
  client.send({ ref: question.ref, version: 2 })
  t.strictSame(await outcome(), { version: 2 })
  client.send(progress)
  await until(() => handled.length === 2)
  t.strictSame(handled, [progress, progress])
})

void t.test('a valid answer may have the ref in another field', async (t) => {
  const { client, question, outcome } = await ask(t, update)
  client.send({ id: question.ref, version: 2 })
  t.strictSame(await outcome(), { id: question.ref, version: 2 })
})

void t.test('a message that matches neither schema is an invalid answer', async (t) => {
  const { client, question, outcome } = await ask(t, update)
  client.send({ of: question.ref })
  t.match(await outcome(), /does not match: message must have required property 'version'/)
})

void t.test('any mention of the ref answers a question that placed it elsewhere', async (t) => {
  const { client, question, outcome } = await ask(t, update, (id: string) => ({ id }))
  client.send({ of: Object.values(question)[0], percent: 50 })
  t.match(await outcome(), /does not match/)
})

void t.test('does not search received bytes for a ref', async (t) => {
  let searches = 0
  const codec: MixedCodec = {
    encode: JSON.stringify,
    decode: (data) => typeof data === 'string'
      ? JSON.parse(data)
      : Object.defineProperty(data, 'spy', {
        enumerable: true, configurable: true, get: () => ++searches
      })
  }
  const { client, handled } = await ask(t, {}, {}, codec)
  client.send(Buffer.alloc(100))
  await until(() => handled.length === 1)
  t.equal(searches, 0)
})
