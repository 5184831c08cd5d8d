import t from 'tap'
import * as fc from 'fast-check'
import { Ajv } from 'ajv'
import { runs } from '../../helpers/random.ts'
import { CAMPAIGN } from '../../helpers/scale.ts'

const load = (name: string): Promise<any> => import(`../../../src/asyncapi/page/${name}.mjs`)

/** Loads the page's validator and sampler, and a model that resolves DEFINITIONS. */
async function loadPage () {
  const { Model } = await load('model')
  const model = new Model({ components: { schemas: DEFINITIONS } })
  return { ...await load('check'), ...await load('sample'), model }
}

const kids = { type: 'array', items: { $ref: '#/components/schemas/node' }, maxItems: 2 }
const DEFINITIONS = {
  node: { type: 'object', properties: { kids, n: { type: 'integer' } }, required: ['n'] }
}
const [string, integer] = [{ type: 'string' }, { type: 'integer' }]

const SCHEMAS: readonly object[] = [
  { type: 'string', minLength: 2, maxLength: 4 },
  { type: 'string', pattern: '^a' },
  { type: ['string', 'null'] },
  { type: 'integer', minimum: 1, maximum: 4 },
  { type: 'number', exclusiveMinimum: 0, exclusiveMaximum: 2 },
  { type: 'number', multipleOf: 2 },
  { const: { a: [1, null] } },
  { enum: ['a', 1, null, [1]] },
  { type: 'boolean' },
  { type: 'array', items: { type: 'integer' }, minItems: 1, maxItems: 2, uniqueItems: true },
  { type: 'array', items: [string, integer], additionalItems: false, minItems: 2 },
  { type: 'array', contains: { const: 1 } },
  {
    type: 'object',
    properties: { a: string, b: { type: 'integer', default: 3 } },
    required: ['a'],
    additionalProperties: false
  },
  { type: 'object', patternProperties: { '^a': integer }, additionalProperties: string },
  { type: 'object', minProperties: 1, maxProperties: 2 },
  { type: 'object', propertyNames: { maxLength: 1 } },
  { type: 'object', dependencies: { a: ['b'], b: { required: ['c'] } } },
  { anyOf: [{ type: 'string' }, { type: 'object', required: ['a'] }] },
  { oneOf: [{ type: 'integer' }, { type: 'number', minimum: 2 }] },
  { allOf: [{ type: 'object', required: ['a'] }, { properties: { a: { type: 'integer' } } }] },
  { not: { type: 'string' } },
  { if: { type: 'string' }, then: { minLength: 2 }, else: { type: 'integer' } },
  { $ref: '#/components/schemas/node' },
  {}
]

void t.test('check accepts and rejects the same values as Ajv', async (t) => {
  const { check, model } = await loadPage()
  const ajv = new Ajv({ strict: false, allErrors: true })
  const document = { components: { schemas: DEFINITIONS } }
  const key = fc.constantFrom('a', 'b', 'c', 'n', 'kids', 'ab')
  const value = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom<unknown>(
        '', 'a', 'ab', 'bcdef', '😀', 0, 1, 2, 3, 5, -1, 0.5, true, false, null
      ),
      fc.array(tie('value'), { maxLength: 3 }),
      fc.dictionary(key, tie('value'), { maxKeys: 3, noNullPrototype: true })
    )
  })).value
  const settings = runs(CAMPAIGN ? 4000 : 400)
  for (const schema of SCHEMAS) {
    const validate = ajv.compile({ ...schema, ...document })
    const same = fc.property(value, (message) =>
      (check(schema, message, model).length === 0) === validate(message))
    await t.resolves(fc.assert(same, settings), JSON.stringify(schema))
  }
})

void t.test('sample returns a value that matches the schema', async (t) => {
  const { check, sample, model } = await loadPage()
  const more = [
    { type: 'string', format: 'email' },
    { type: 'object', properties: { a: { examples: [5] }, b: { const: 'b' } } },
    { anyOf: [{ $ref: '#/components/schemas/node' }, { type: 'null' }] },
    { allOf: [{ $ref: '#/components/schemas/node' }], properties: { n: { const: 5 } } }
  ]
  // `sample` does not search for values that match a pattern, `contains` or `if`.
  const sampled = SCHEMAS.filter(
    (schema) => !/pattern|minProp|contains|"if"|dependencies|"not"/.test(JSON.stringify(schema))
  )
  for (const schema of [...sampled, ...more]) {
    const value = sample(schema, model)
    t.strictSame(check(schema, value, model), [], JSON.stringify([schema, value]))
  }
})

void t.test('the console indents JSON like JSON.stringify, without rounding numbers', async (t) => {
  const { indent } = await load('payload')
  await fc.assert(fc.property(fc.jsonValue(), fc.constantFrom(0, 1), (value, space) =>
    t.equal(indent(JSON.stringify(value, null, space)), JSON.stringify(value, null, 2))), runs(100))
  t.equal(indent('[8389766145050669870,1.0]'), '[\n  8389766145050669870,\n  1.0\n]')
})
