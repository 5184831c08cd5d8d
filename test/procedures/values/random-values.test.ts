import { isDeepStrictEqual, inspect } from 'node:util'
import t from 'tap'
import { Type } from 'typebox'
import * as v from 'valibot'
import { z } from 'zod'
import { outcomeOf, serve, type Library } from '../../helpers/procedures/libraries.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { FUZZ_SEED, pick, randomFrom, type Random } from '../../helpers/random.ts'
import type { LogLine } from '../../helpers/server.ts'

/*
 * For random schemas and values: what arrives equals what its type describes, or else an error or a
 * warning names the field. Each value has at most one field that cannot arrive.
 */

const RUNS = Number(process.env.FUZZ_RUNS ?? 60)

/** A value, its schema in each library, and what its type says will arrive. */
interface Sample {
  readonly schemas: Record<Library, any>
  readonly value: unknown
  /** What arrives with a schema that strips and keeps dates, with JSON Schema, and without any. */
  readonly expected: Record<'library' | 'json' | 'inferred', unknown>
}

const FILES = [() => new File(['a'], 'a.txt'), () => new Blob(['a']), () => new FormData()]
const INPUT_FAULTS = [
  ...FILES, () => new Map([[1, 2]]), () => new Set([1]), () => new Date(NaN),
  () => Promise.resolve(1), () => NaN, () => -Infinity, () => new Error('e'), () => /a/,
  () => (function * () {})(), () => new WeakMap()
]
const OUTPUT_FAULTS = [...INPUT_FAULTS, () => () => {}, () => Symbol('s'), () => 1n]

class Sampler {
  readonly random: Random
  readonly faults: ReadonlyArray<() => unknown>
  /** The path of the value that cannot arrive, such as `/f1/0`. */
  faultPath: string | undefined
  #keys = 0

  constructor (random: Random, faults: ReadonlyArray<() => unknown>) {
    this.random = random
    this.faults = faults
  }

  object (path: string, depth: number): Sample {
    const fields = Array.from({ length: 1 + this.random(3) }, () => {
      const key = `f${++this.#keys}`
      return [key, this.#any(`${path}/${key}`, depth + 1)] as const
    })
    const map = (read: (field: Sample) => unknown): any =>
      Object.fromEntries(fields.map(([key, field]) => [key, read(field)]))
    const undeclared = this.random(2) === 0 ? { passwordHash: 'secret' } : {}
    const zod = z.object(map(({ schemas }) => schemas.zod))
    return {
      schemas: {
        typebox: Type.Object(map(({ schemas }) => schemas.typebox)),
        zod: this.random(3) === 0 ? zod.refine(() => true) : zod,
        valibot: v.object(map(({ schemas }) => schemas.valibot))
      },
      value: { ...map(({ value }) => value), ...undeclared },
      expected: {
        library: map(({ expected }) => expected.library),
        json: map(({ expected }) => expected.json),
        inferred: { ...map(({ expected }) => expected.inferred), ...undeclared }
      }
    }
  }

  #any (path: string, depth: number): Sample {
    const choice = this.random(depth < 3 ? 9 : 5)
    if (choice >= 7) return this.object(path, depth)
    if (choice === 6) return this.#array(path, depth)
    if (choice === 5) return this.#nullable(path, depth)
    if (choice === 4 && this.faultPath === undefined) {
      this.faultPath = path
      const create = pick(this.random, this.faults)
      return leaf(create(), Type.Any(), z.any(), v.any())
    }
    if (choice === 3) {
      const date = new Date((this.random(2 ** 30) - 2 ** 29) * 99_991)
      return leaf(date, Type.String(), z.date(), v.date(), date.toISOString())
    }
    if (choice === 2) return leaf(this.random(1000) / 8 - 60, Type.Number(), z.number(), v.number())
    const text = pick(this.random, ['', 'a"\\', '2030-01-01T00:00:00.000Z', '😀'])
    const zod = choice === 1 ? z.string() : z.string().refine(() => true)
    return leaf(text, Type.String(), zod, v.string())
  }

  #array (path: string, depth: number): Sample {
    const { schemas, value, expected } = this.#any(`${path}/0`, depth + 1)
    return {
      schemas: {
        typebox: Type.Array(schemas.typebox),
        zod: z.array(schemas.zod),
        valibot: v.array(schemas.valibot)
      },
      value: [value],
      expected: {
        library: [expected.library], json: [expected.json], inferred: [expected.inferred]
      }
    }
  }

  #nullable (path: string, depth: number): Sample {
    const inner = this.object(path, depth)
    const { typebox, zod, valibot } = inner.schemas
    const schemas = {
      typebox: { ...typebox, nullable: true }, zod: zod.nullable(), valibot: v.nullable(valibot)
    }
    const hasFault = this.faultPath?.startsWith(`${path}/`) === true
    if (hasFault || this.random(2) === 0) return { ...inner, schemas }
    return leaf(null, schemas.typebox, schemas.zod, schemas.valibot)
  }
}

function leaf (
  value: unknown, typebox: object, zod: object, valibot: object, json = value
): Sample {
  const expected = { library: value, json, inferred: value }
  return { schemas: { typebox, zod, valibot }, value, expected }
}

function draw (faults: ReadonlyArray<() => unknown>) {
  const random = randomFrom(FUZZ_SEED)
  return Array.from({ length: RUNS }, () => {
    const sampler = new Sampler(random, faults)
    const sample = sampler.object('', 0)
    return { ...sample, faultPath: sampler.faultPath }
  })
}

/** Returns undefined if the property holds. `said` is the error and the log entries of the call. */
function findViolation (
  received: unknown, expected: unknown, faultPath: string | undefined, said: readonly unknown[]
): string | undefined {
  const text = inspect(said, { depth: 9, maxStringLength: null })
  const holds = faultPath === undefined
    ? isDeepStrictEqual(received, expected) && said.length === 0
    : text.includes(faultPath.slice(1))
  return holds ? undefined : inspect({ received, expected, faultPath, text }, { depth: 9 })
}

function saidOf (outcome: unknown, logs: LogLine[]): unknown[] {
  return [...outcome instanceof Error ? [outcome.message] : [], ...logs.splice(0)]
}

for (const name of ['typebox', 'zod', 'valibot', 'inferred'] as const) {
  void t.test(`${name}: results arrive as typed, or a field is named`, async (t) => {
    const samples = draw(OUTPUT_FAULTS)
    const procedures = samples.map(({ schemas, value }, index) => [`p${index}`, procedure.query({
      output: name === 'inferred' ? undefined : schemas[name], handler: () => value
    })])
    const library = name === 'inferred' ? 'zod' : name
    const { api, logs } = await serve(t, library, Object.fromEntries(procedures))
    const side = name === 'inferred' ? name : name === 'typebox' ? 'json' : 'library'
    const violations: unknown[] = []
    for (const [index, { expected, faultPath }] of samples.entries()) {
      const outcome = await outcomeOf(api[`p${index}`]())
      violations.push(findViolation(outcome, expected[side], faultPath, saidOf(outcome, logs)))
    }
    t.strictSame(violations.filter(Boolean), [], `FUZZ_SEED=${FUZZ_SEED}`)
  })
}

for (const library of ['typebox', 'zod', 'valibot'] as const) {
  void t.test(`${library}: inputs arrive as typed, or a field is named`, async (t) => {
    const samples = draw(INPUT_FAULTS)
    let received: unknown
    const procedures = samples.map(({ schemas }, index) => [`p${index}`, procedure.mutation({
      input: schemas[library], handler: (input) => { received = input }
    })])
    const { api, logs } = await serve(t, library, Object.fromEntries(procedures))
    const violations: unknown[] = []
    for (const [index, { value, expected, faultPath }] of samples.entries()) {
      received = undefined
      const outcome = await outcomeOf(api[`p${index}`](value))
      // A validator for JSON Schema keeps undeclared fields, and its dates are strings.
      const wanted = library === 'typebox' && faultPath === undefined
        ? JSON.parse(JSON.stringify(value))
        : expected.library
      violations.push(findViolation(received, wanted, faultPath, saidOf(outcome, logs)))
      if (faultPath !== undefined && received !== undefined) violations.push(`p${index} has run`)
    }
    t.strictSame(violations.filter(Boolean), [], `FUZZ_SEED=${FUZZ_SEED}`)
  })
}
