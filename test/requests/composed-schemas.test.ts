import Fastify from 'fastify'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { z } from 'zod'
import websock, { typed } from '../../src/index.ts'

const Open = Type.Object({ event: Type.Literal('open') })
const Other = Type.Object({ event: Type.Literal('other') })
const Since = Type.Object({ since: Type.Optional(Type.String()) })

/** Starts a route with the join `open`, and returns what its warnings say of the schema. */
async function warningsFor (t: Test, receive: object): Promise<string[]> {
  const warnings: string[] = []
  const write = (line: string): void => {
    warnings.push(/it \w+ `\w+` for `[\w.]+`/.exec(line)?.[0] ?? line)
  }
  const app = Fastify({ logger: { level: 'warn', stream: { write } } })
  t.teardown(() => app.close())
  await app.register(websock)
  app.addSchema({ $id: 'open', ...Type.Object({ ...Open.properties, ...Since.properties }) })
  if (receive instanceof z.ZodType) {
    app.setValidatorCompiler(validatorCompiler).setSerializerCompiler(serializerCompiler)
  }
  const websocketHandler = { on: { event: { open () {} } }, handleIn () {} }
  const websocket = { receive, send: typed(), joins: { open: typed() } }
  app.get('/', { schema: { websocket }, websocketHandler } as never)
  await app.ready()
  return warnings
}

const DECLARING = {
  'an intersection': Type.Union([Type.Intersect([Open, Since]), Other]),
  'the common part of a union': Type.Intersect([Type.Union([Open, Other]), Since]),
  'a part that several alternatives share': Type.Intersect([
    Open,
    Since,
    Type.Union([Type.Object({ id: Type.Number() }), Type.Object({ key: Type.String() })])
  ]),
  'a shared schema': { anyOf: [{ $ref: 'open#' }, Other] },
  'a zod schema with an id': z.discriminatedUnion('event', [
    z.object({ event: z.literal('open'), since: z.number().optional() }).meta({ id: 'Open' }),
    z.object({ event: z.literal('other') })
  ])
}

for (const [place, receive] of Object.entries(DECLARING)) {
  void t.test(`warns of an optional since in ${place}`, async (t) => {
    t.strictSame(await warningsFor(t, receive), ['it declares `since` for `joins.open`'])
  })
}

void t.test('a required since in a composed schema does not prevent the start', async (t) => {
  const receive = Type.Intersect([Open, Type.Object({ since: Type.String() })])
  t.strictSame(await warningsFor(t, receive), ['it requires `since` for `joins.open`'])
})

void t.test('does not warn of a since that only another kind declares', async (t) => {
  const Base = Type.Object({ event: Type.Enum(['open', 'other']) })
  const receive = Type.Union([Type.Intersect([Base, Open]), Type.Intersect([Base, Other, Since])])
  t.strictSame(await warningsFor(t, receive), [])
})
