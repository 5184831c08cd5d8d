// Generates JSON Schemas with every keyword that affects the serializer, and values for them.
import { pick, type Random } from '../../helpers/random.ts'

export type Schema = Record<string, any>

const NAMES = ['a', 'b', 'id', 'name', 'x-y', 'q"\\', '`$', '', 'length', 'then']
const ODD_NAMES = ['0', '17', 'toJSON', 'constructor']
const OTHER_NAMES = ['secret', 'sum', 'other', '1st', 'line\nbreak', '5', '__proto__', 'valueOf']
const PRIMITIVES: Readonly<Record<string, readonly unknown[]>> = {
  string: ['', 'a', 'b', 'größer €', '"\\\n\0', '\ud800', '😀', '2020-01-02T03:04:05.000Z'],
  number: [0, -0, 1.5, 1e21, 1e-7, -3],
  integer: [0, -0, 1, 2, 2 ** 53, 1e21],
  boolean: [true, false],
  null: [null]
}
const TYPES = Object.keys(PRIMITIVES)

export const SHARED: Schema = {
  $id: 'shared',
  type: 'object',
  required: ['n'],
  properties: { s: { type: 'string' }, n: { type: 'integer' } }
}
const DEFINITIONS: Readonly<Record<string, Schema>> = {
  tree: {
    type: 'object',
    properties: {
      id: { type: 'integer' },
      next: { anyOf: [{ $ref: '#/definitions/tree' }, { type: 'null' }] },
      children: { type: 'array', items: { $ref: '#/definitions/tree' } }
    }
  },
  filled: { type: 'string', default: 'filled' }
}
const TARGETS: Readonly<Record<string, Schema | undefined>> = {
  'shared#': SHARED,
  '#/definitions/tree': DEFINITIONS.tree,
  '#/definitions/filled': DEFINITIONS.filled
}

class Entity { secret = 'hidden' }
class Rows extends Array {}
class OwnDate extends Date {}

const ODD_VALUES: readonly unknown[] = [
  undefined, null, NaN, Infinity, 5n, 1.5, '7', true, Symbol('s'), () => 1, new Date(NaN),
  new Date(0), new OwnDate(5), new Map([[1, 2]]), Promise.resolve(), Buffer.from('ab'), /x/, [], {},
  new Array(2), { toJSON: () => 'own' }, Object('boxed'), new Error('failed'), new Entity(),
  { nested: [{ at: new Date(0) }] }, { 1: [-0] }, { list: [1, 'a', { b: null }] }
]

export class Generator {
  readonly random: Random
  /** How often a getter of a value has been called. */
  reads = 0

  constructor (random: Random) {
    this.random = random
  }

  rootSchema (): Schema {
    const member = (kind: string): Schema => {
      const { properties, required } = this.#object(2)
      return {
        type: 'object',
        properties: { ...properties, kind: { const: kind } },
        required: [...required, 'kind']
      }
    }
    const schema = this.#oneOf(
      () => ({ anyOf: [member('one'), member('two')] }),
      () => this.#object(3),
      () => this.#object(2),
      () => this.#schema(2)
    )
    // Through JSON, because the serializer writes into schemas, and -0 is no constant.
    return JSON.parse(JSON.stringify({ ...schema, definitions: DEFINITIONS }))
  }

  #schema (depth: number): Schema {
    const primitive = (): Schema => this.#primitive()
    const schema = depth <= 0
      ? primitive()
      : this.#oneOf(
        primitive,
        primitive,
        primitive,
        () => ({ $ref: pick(this.random, Object.keys(TARGETS)) }),
        () => this.#union(depth),
        () => this.#union(depth),
        () => this.#object(depth),
        () => this.#object(depth),
        () => this.#array(depth)
      )
    if (this.#percent(5) && schema.type !== undefined) schema.nullable = true
    if (this.#percent(8)) schema.default = pick(this.random, ['a', null, 0, [], { b: [1] }])
    if (this.#percent(8)) schema.description = 'text'
    return schema
  }

  #primitive (): Schema {
    const type = pick(this.random, TYPES)
    const constant = pick(this.random, PRIMITIVES[type]!)
    return pick<Schema>(this.random, [
      { type },
      { type },
      { type: 'string' },
      { type: [...new Set([type, pick(this.random, TYPES)])] },
      { type: [...new Set([type, 'null'])] },
      { const: constant },
      { type, const: constant },
      { enum: ['a', 1, null] },
      { type: 'string', enum: ['a', 'b'] },
      { type: 'string', format: 'date-time' },
      { type: 'string', format: pick(this.random, ['date', 'time', 'email', 'unsafe']) },
      { type: 'integer', minimum: 1 },
      { type: 'string', maxLength: 1 },
      { minLength: 1 },
      {}
    ])
  }

  #union (depth: number): Schema {
    const members = [this.#schema(depth - 1), ...this.#some(2, () => this.#schema(depth - 1))]
    if (this.#percent(60)) members.splice(this.random(members.length + 1), 0, { type: 'null' })
    return {
      [this.#percent(80) ? 'anyOf' : 'oneOf']: members,
      ...this.#percent(5) && { type: 'string' }
    }
  }

  #object (depth: number): Schema {
    const names = this.#some(4, () => pick(this.random, this.#percent(2) ? ODD_NAMES : NAMES))
    const properties = Object.fromEntries(names.map((name) =>
      [name, this.#percent(2) ? this.#percent(50) : this.#schema(depth - 1)]))
    const required = Object.keys(properties).filter(() => this.#percent(50)).reverse()
    const other = this.#schema(depth - 1)
    const more = pick<Schema>(this.random, [
      { additionalProperties: false },
      { additionalProperties: false },
      { additionalProperties: true },
      { additionalProperties: other },
      { patternProperties: { '^.*$': other } },
      { patternProperties: { '^s': other }, additionalProperties: this.#percent(50) },
      { minProperties: 2 },
      { required: [...required, 'undeclared'] },
      { type: ['object', pick(this.random, ['null', 'string', 'array'])] },
      { type: undefined },
      { allOf: [{ properties: { sum: { type: 'string' } } }] },
      { if: { required: ['a'] }, then: { properties: { secret: { type: 'string' } } } }
    ])
    return { type: 'object', properties, required, ...this.#percent(40) && more }
  }

  #array (depth: number): Schema {
    const items = this.#schema(depth - 1)
    const more = pick<Schema>(this.random, [
      { type: ['null', 'array'] },
      { items: undefined },
      { minItems: 2 },
      { items: [items] },
      { items: [this.#primitive(), items], additionalItems: this.#percent(50) }
    ])
    return { type: 'array', items, ...this.#percent(50) && more }
  }

  /** @param oddPercent How many parts of the value ignore their schema. */
  value (schema: Schema, oddPercent: number, depth = 0): unknown {
    if (this.#percent(oddPercent) || typeof schema !== 'object') {
      return pick(this.random, ODD_VALUES)
    }
    const next = (child: Schema = {}): unknown => this.value(child, oddPercent, depth + 1)
    const members = schema.anyOf ?? schema.oneOf
    if (schema.$ref !== undefined) return depth > 8 ? {} : next(TARGETS[schema.$ref])
    if (members !== undefined) return next(pick(this.random, members))
    if (schema.nullable === true && this.#percent(30)) return null
    if ('const' in schema) return schema.const
    if (schema.enum !== undefined && this.#percent(80)) return pick(this.random, schema.enum)
    const type = pick(this.random, [schema.type ?? (schema.properties ? 'object' : TYPES)].flat())
    if (type === 'string' && this.#percent(20)) {
      return new Date((this.random(1000) - 100) * pick(this.random, [2_000_000_001, 8e12]))
    }
    if (type !== 'array' && type !== 'object') return pick(this.random, PRIMITIVES[type]!)
    const value = type === 'array' ? this.#items(schema, next) : this.#fields(schema, next)
    if (!this.#percent(oddPercent)) return value
    return Object.defineProperty(value, 'toJSON', { value: () => ({ a: 1, secret: 'hidden' }) })
  }

  #items ({ items }: Schema, next: (child?: Schema) => unknown): unknown[] {
    const isTuple = Array.isArray(items)
    const values = isTuple ? items.map(next) : this.#some(3, () => next(items))
    if (isTuple && this.#percent(20)) return values.toSpliced(0, this.random(3), 'a')
    return this.#percent(10) ? Rows.from(values) : values
  }

  #fields (schema: Schema, next: (child?: Schema) => unknown): object {
    const object = pick(this.random, [{}, {}, {}, new Entity(), Object.create(null)])
    const { properties = {}, required = [], patternProperties = {}, additionalProperties } = schema
    const add = (name: string, value: unknown): void => {
      const get = (): unknown => {
        this.reads++
        return value
      }
      const content = this.#percent(20) ? { get } : { value }
      Object.defineProperty(object, name, { ...content, enumerable: true, configurable: true })
    }
    const other = Object.values<Schema>(patternProperties)[0] ?? additionalProperties
    for (const name of this.#some(2, () => pick(this.random, OTHER_NAMES))) {
      add(name, typeof other === 'object' ? next(other) : 'hidden')
    }
    for (const name of Object.keys(properties).reverse()) {
      if (this.#percent(required.includes(name) ? 98 : 70)) add(name, next(properties[name]))
    }
    return object
  }

  #percent (chance: number): boolean {
    return this.random(100) < chance
  }

  #some<T> (max: number, make: () => T): T[] {
    return Array.from({ length: this.random(max + 1) }, make)
  }

  #oneOf (...makers: Array<() => Schema>): Schema {
    return pick(this.random, makers)()
  }
}
