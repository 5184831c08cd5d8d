// Which error is reported for a union without a discriminator.
import { Type, TypeBoxValidatorCompiler, type TSchema } from '@fastify/type-provider-typebox'
import t from 'tap'
import { connect } from '../helpers/client.ts'
import { addUntyped, startServer } from '../helpers/server.ts'

const nullable = (schema: TSchema): TSchema => Type.Union([Type.Null(), schema])
const Point = Type.Object({ x: Type.Integer() })
const Shape = Type.Union([
  Type.Object({ kind: Type.Literal('dot'), x: Type.Integer() }),
  Type.Object({ kind: Type.Literal('line'), length: Type.Integer() })
])

/** The schema of the field `at`, its value, and the error. */
const CASES: Record<string, [schema: TSchema, value: unknown, error: RegExp]> = {
  'a wrong field': [nullable(Point), { x: 1.5 }, /^message\/at\/x must be integer$/],
  'a wrong item': [
    nullable(Type.Array(Point)), [{ x: 'a' }], /^message\/at\/0\/x must be integer$/
  ],
  'a wrong field in a second union': [
    nullable(Type.Object({ from: nullable(Point) })), { from: { x: 1.5 } },
    /^message\/at\/from\/x must be integer$/
  ],
  'a wrong field of a discriminated member': [
    nullable(Shape), { kind: 'line', length: 'a' }, /^message\/at\/length must be integer$/
  ],
  'a missing field': [nullable(Point), {}, /^message\/at must have required propert.* '?x'?$/],
  'a wrong constant in the only object': [
    nullable(Type.Object({ unit: Type.Enum(['m', 'km']) })), { unit: 'mi' },
    /^message\/at\/unit must be equal to one of/
  ],
  'a string that is too long': [
    nullable(Type.String({ maxLength: 1 })), 'ab', /^message\/at must not have more than 1/i
  ],
  'a value of neither type': [nullable(Point), 'a', /^message\/at must be null$/],
  'a value beside Never': [
    Type.Union([Type.String(), Type.Never()]), 5, /^message\/at must be string$/
  ],
  'a value beside a false schema': [
    { anyOf: [{ type: 'string' }, false] }, 5, /^message\/at must be string$/
  ],
  'a fraction': [
    Type.Union([Type.Integer(), Type.Number({ minimum: 100 })]), 1.5,
    /^message\/at must be integer$/
  ],
  'a literal of another type': [
    Type.Union([Type.Literal('a'), Type.Null()]), 1, /^message\/at must be string$/
  ],
  'a missing field, beside a member with another type for a correct one': [
    Type.Union([
      Type.Object({ to: Type.String(), text: Type.String() }),
      Type.Object({ to: Type.Object({ room: Type.String() }) })
    ]),
    { to: 'ann' },
    /^message\/at must have required propert.* '?text'?$/
  ]
}

const COMPILERS = { Ajv: undefined, "TypeBox's compiler": TypeBoxValidatorCompiler }

for (const [library, compiler] of Object.entries(COMPILERS)) {
  void t.test(`the error of a union names the cause, with ${library}`, async (t) => {
    const { url } = await startServer(t, (app) => {
      if (compiler !== undefined) app.setValidatorCompiler(compiler as never)
      for (const [i, [at]] of Object.values(CASES).entries()) {
        addUntyped(app, {
          [`/${i}`]: {
            schema: { websocket: { receive: Type.Object({ at }) } },
            websocketHandler: {
              handleIn: (_message, _state, ws) => ws.push('accepted'),
              handleInvalid: ({ error }, _state, ws) => ws.push(error.message.split('match: ')[1])
            }
          }
        })
      }
    })
    for (const [i, [name, [, at, error]]] of Object.entries(CASES).entries()) {
      t.match(await (await connect(t, url(`/${i}`))).ask({ at }), error, name)
    }
  })
}
