import { pick, type Random } from '../../helpers/random.ts'

export type Fields = Readonly<Record<string, Shape>>

/** A schema, independent of the library in which it will be written. */
export type Shape =
  | { kind: 'string' | 'integer' | 'boolean' }
  | { kind: 'literal', value: string | number }
  | { kind: 'object', required: Fields, optional: Fields, isStrict: boolean }
  | { kind: 'array' | 'record' | 'nullable' | 'reference', of: Shape }
  | { kind: 'intersection', parts: readonly [Shape, Shape] }
  | { kind: 'union', members: readonly Shape[], isDiscriminated: boolean }
  /** Rejects objects that have the key `extra`. */
  | { kind: 'refinement', of: Shape }
  /** `self` inside it refers to the innermost `recursive` shape. */
  | { kind: 'recursive', of: Shape }
  | { kind: 'self' }
  /** A one-way transform from a string to its length. */
  | { kind: 'transform' }
  /** Cents on the wire, euros in the handler. */
  | { kind: 'codec' }

const LEAVES = ['string', 'integer', 'boolean', 'transform', 'codec'] as const

export function generateShape (random: Random, depth = 3): Shape {
  if (depth === 0) return { kind: pick(random, LEAVES) }
  const inner = (): Shape => generateShape(random, random(depth))
  return pick<() => Shape>(random, [
    () => generateObject(random, { a: inner() }, depth),
    () => ({ kind: pick(random, ['array', 'record', 'nullable', 'reference']), of: inner() }),
    () => ({ kind: 'union', members: [inner(), inner()], isDiscriminated: false }),
    () => ({ kind: 'intersection', parts: [object({ a: inner() }), object({ b: inner() })] }),
    () => generateUnion(random, depth, {}),
    () => ({
      kind: pick(random, ['nullable', 'reference', 'refinement']),
      of: generateUnion(random, depth, {})
    }),
    () => ({
      kind: 'recursive',
      of: generateUnion(random, depth, { children: { kind: 'array', of: { kind: 'self' } } })
    })
  ])()
}

function object (required: Fields): Shape {
  return { kind: 'object', required, optional: {}, isStrict: false }
}

function generateObject (random: Random, required: Fields, depth: number): Shape {
  const optional = { note: generateShape(random, random(depth)) }
  return { kind: 'object', required, optional, isStrict: random(3) === 0 }
}

/** A discriminated union whose members are inline, references or intersections. */
function generateUnion (random: Random, depth: number, common: Fields): Shape {
  const values = pick<ReadonlyArray<string | number>>(random, [['x', 'y'], ['x', 'y', 'z'], [1, 2]])
  const members = values.map((value): Shape => {
    const event: Shape = { kind: 'literal', value }
    const a = generateShape(random, random(depth))
    return pick<() => Shape>(random, [
      () => generateObject(random, { ...common, event, a }, depth),
      () => ({ kind: 'reference', of: generateObject(random, { ...common, event, a }, depth) }),
      () => ({ kind: 'intersection', parts: [object({ ...common, a }), object({ event })] })
    ])()
  })
  return { kind: 'union', members, isDiscriminated: true }
}

/** Returns a value that usually matches the shape. Objects may have an undeclared key. */
export function generateValue (random: Random, shape: Shape, self?: Shape, depth = 0): unknown {
  const generate = (inner: Shape): unknown => generateValue(random, inner, self, depth + 1)
  const generateAll = (fields: Fields): object =>
    Object.fromEntries(Object.entries(fields).map(([name, field]) => [name, generate(field)]))
  switch (shape.kind) {
    case 'string': case 'transform': return pick(random, ['', 'abc', '1', 'é"'])
    case 'integer': case 'codec': return pick(random, [0, 7, 1200])
    case 'boolean': return random(2) === 0
    case 'literal': return shape.value
    case 'object': return {
      ...generateAll(shape.required),
      ...random(2) === 0 && generateAll(shape.optional),
      ...random(5) === 0 && { extra: 1 }
    }
    case 'array':
      return Array.from({ length: depth > 8 ? 0 : random(3) }, () => generate(shape.of))
    case 'record': return { key: generate(shape.of) }
    case 'nullable': return random(3) === 0 ? null : generate(shape.of)
    case 'reference': case 'refinement': return generate(shape.of)
    case 'intersection': return Object.assign({}, ...shape.parts.map(generate))
    case 'union': return generate(pick(random, shape.members))
    case 'recursive': return generateValue(random, shape.of, shape.of, depth)
    case 'self': return generate(self as Shape)
  }
}

/** Returns a copy in which one part, at any depth, is replaced or removed. */
export function damage (random: Random, value: unknown): unknown {
  const keys = typeof value === 'object' && value !== null ? Object.keys(value) : []
  if (keys.length === 0 || random(5) === 0) {
    return pick(random, [null, '1', 'y', 'too long', 2, -1, 1.5, true, {}, []])
  }
  const copy = structuredClone(value) as Record<string, unknown>
  const key = pick(random, keys)
  if (!Array.isArray(copy) && random(4) === 0) delete copy[key]
  else copy[key] = damage(random, copy[key])
  return copy
}
