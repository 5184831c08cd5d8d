// Random schemas, as descriptions that can be built with valibot and ArkType.
import { type } from 'arktype'
import * as v from 'valibot'
import { pick, type Random } from '../../helpers/random.ts'

export type Shape =
  | { kind: 'string' | 'positive' | 'a' | 'b' }
  | { kind: typeof WRAPPERS[number], inner: Shape }
  | { kind: typeof PAIRS[number], x: Shape, y: Shape }

/** Receives the argument of each of a schema's callbacks. */
export type Spy = (value: unknown) => void

const LEAVES = ['string', 'positive', 'a', 'b'] as const
const WRAPPERS = ['array', 'record', 'lazy', 'check', 'transform', 'fallback', 'message'] as const
const PAIRS = ['object', 'strict', 'tuple', 'union', 'tagged', 'intersection', 'partial'] as const

export function randomShape (random: Random, depth: number): Shape {
  if (depth === 0 || random(8) === 0) return { kind: pick(random, LEAVES) }
  const next = (): Shape => randomShape(random, depth - 1)
  return random(2) === 0
    ? { kind: pick(random, WRAPPERS), inner: next() }
    : { kind: pick(random, PAIRS), x: next(), y: next() }
}

/** Returns a value that matches, except for about one part in `faultEvery`. */
export function randomValue (random: Random, shape: Shape, faultEvery: number): unknown {
  if (random(faultEvery) === 0) return pick(random, [null, -1, 'c', {}, [], { x: -1 }, { z: 1 }])
  const of = (inner: Shape): unknown => randomValue(random, inner, faultEvery)
  if ('inner' in shape) {
    if (shape.kind === 'record') return { 1000: of(shape.inner), key: of(shape.inner) }
    if (shape.kind !== 'array') return of(shape.inner)
    return Array.from({ length: pick(random, [0, 1, 2, 3, 3, 60]) }, () => of(shape.inner))
  }
  if (!('x' in shape)) return shape.kind === 'positive' ? 1 : shape.kind
  const side = pick(random, ['x', 'y'] as const)
  if (shape.kind === 'union') return of(shape[side])
  if (shape.kind === 'tagged') return { tag: side, value: of(shape[side]) }
  return shape.kind === 'tuple' ? [of(shape.x), of(shape.y)] : { x: of(shape.x), y: of(shape.y) }
}

function callbacksFor (spy: Spy) {
  return {
    check: (value: unknown): boolean => {
      spy(value)
      return JSON.stringify(value).length % 7 !== 0
    },
    transform: (value: unknown): unknown => {
      spy(value)
      return [value]
    }
  }
}

/** With `isAsync`, the containers at the top are the async ones. */
export function buildValibot (shape: Shape, spy: Spy, isAsync = false): any {
  const { check, transform } = callbacksFor(spy)
  const make = (name: string, ...args: unknown[]): any =>
    Reflect.get(v, isAsync ? `${name}Async` : name)(...args)
  if ('inner' in shape) {
    const inner = buildValibot(shape.inner, spy, isAsync)
    switch (shape.kind) {
      case 'array': return make('array', inner)
      case 'record': return make('record', v.string(), inner)
      case 'lazy': return make('lazy', () => inner)
      case 'check': return make('pipe', inner, v.check(check))
      case 'transform': return make('pipe', inner, v.transform(transform))
      case 'fallback': return make('fallback', inner, 'fallback')
      case 'message': return v.message(inner, 'is wrong')
    }
  }
  if (!('x' in shape)) {
    if (shape.kind === 'positive') return v.pipe(v.number(), v.minValue(0), v.notValue(-1))
    return shape.kind === 'string' ? v.string() : v.literal(shape.kind)
  }
  const [x, y] = [shape.x, shape.y].map((side) => buildValibot(side, spy, isAsync))
  switch (shape.kind) {
    case 'object': return make('object', { x, y })
    case 'strict': return make('strictObject', { x, y })
    case 'tuple': return make('tuple', [x, y])
    case 'union': return make('union', [x, y])
    case 'tagged': return make('variant', 'tag', [
      make('object', { tag: v.literal('x'), value: x }),
      make('object', { tag: v.literal('y'), value: y })
    ])
    case 'intersection': return make('intersect', [make('object', { x }), make('object', { y })])
    case 'partial': {
      const checkY = v.partialCheck<any, any, any>([['y']], ({ y }: any) => check(y ?? 'missing'))
      return make('pipe', make('object', { x, y }), checkY)
    }
  }
}

export function buildArkType (shape: Shape, spy: Spy): any {
  const { check, transform } = callbacksFor(spy)
  if ('inner' in shape) {
    const inner = buildArkType(shape.inner, spy)
    switch (shape.kind) {
      case 'array': return inner.array()
      case 'record': return type.raw({ '[string]': inner })
      case 'check': return inner.narrow(check)
      case 'transform': return inner.pipe(transform)
      case 'fallback':
        return inner.pipe((value: unknown, ctx: any) => check(value) ? value : ctx.error('other'))
      case 'lazy': case 'message': return inner
    }
  }
  if (!('x' in shape)) {
    return type.raw({ positive: 'number > 0', string: 'string', a: "'a'", b: "'b'" }[shape.kind])
  }
  const [x, y] = [shape.x, shape.y].map((side) => buildArkType(side, spy))
  switch (shape.kind) {
    case 'object': case 'partial': return type.raw({ x, y })
    case 'strict': return type.raw({ x, y, '+': 'reject' })
    case 'tuple': return type.raw([x, y])
    // ArkType rejects a union whose members transform the same value differently.
    case 'union': return x.internal.tfs || y.internal.tfs ? x : x.or(y)
    case 'tagged': return type.raw([{ tag: "'x'", value: x }, '|', { tag: "'y'", value: y }])
    case 'intersection': return type.raw([{ x }, '&', { y }])
  }
}
