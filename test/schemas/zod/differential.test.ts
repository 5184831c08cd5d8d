// The limits never change what zod alone says about an ordinary value. Each random schema is built
// twice, because the plugin wraps its own copy in place.
import { inspect, isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { z } from 'zod'
import { procedure, start } from '../../helpers/procedures/server.ts'
import { FUZZ_SEED, pick, randomFrom, type Random } from '../../helpers/random.ts'
import { LONG } from '../../helpers/scale.ts'

const SCHEMAS = LONG ? 1000 : 100
const VALUES = 12
const MAX_ISSUES = 50
const KEYS = ['a', 'b', 'type', '7', '1000']
const WRONG = [null, 0, '', 'wrong', {}, [], [{}], { type: 'x' }, true]

interface Sample {
  readonly schema: z.ZodType
  /** Returns a valid value, unless a refinement rejects it or `damage` replaces a part. */
  readonly create: (random: Random, damage: number) => unknown
}

/** @param seen Gets the argument of each callback. */
function buildSample (seed: number, seen: Set<string>): Sample {
  const random = randomFrom(seed)
  const built: Sample[] = []
  let callbacks = 0

  function watch<Result> (callback: (value: unknown) => Result): (value: unknown) => Result {
    const id = ++callbacks
    return (value) => {
      seen.add(`${id} ${inspect(value, { sorted: true, depth: null, maxArrayLength: null })}`)
      return callback(value)
    }
  }

  function build (depth: number): Sample {
    if (built.length > 0 && random(8) === 0) return pick(random, built)
    const { schema, create } = depth === 0 ? buildLeaf() : buildParent(depth - 1)
    const sample: Sample = {
      schema,
      create: (next, damage) => next(100) < damage ? pick(next, WRONG) : create(next, damage)
    }
    built.push(sample)
    return sample
  }

  function buildLeaf (): Sample {
    return pick<Sample>(random, [
      { schema: z.string(), create: () => 'text' },
      { schema: z.string().min(3), create: (next) => next(9) === 0 ? 'x' : 'long' },
      { schema: z.number(), create: (next) => next(9) },
      { schema: z.literal('x'), create: () => 'x' },
      { schema: z.enum(['x', 'y']), create: () => 'y' },
      { schema: z.unknown(), create: (next) => pick(next, WRONG) }
    ])
  }

  function buildParent (depth: number): Sample {
    const [first, second] = [build(depth), build(random(depth + 1))]
    const [keyA, keyB] = [pick(random, KEYS), pick(random, ['c', 'd'])]
    const shape = { [keyA]: first.schema, [keyB]: second.schema }
    const fields: Sample['create'] = (...args) =>
      ({ [keyA]: first.create(...args), [keyB]: second.create(...args) })
    // Sometimes more items than a reply has issues.
    const items = (next: Random, damage: number): unknown[] =>
      Array.from({ length: depth < 2 && next(3) === 0 ? 70 : next(4) }, () =>
        first.create(next, damage))
    const entries: Sample['create'] = (next, damage) => Object.fromEntries(items(next, damage)
      .map((item, index) => [`${next(100) < damage ? 'x' : 'k'}${index}`, item]))
    const either: Sample['create'] = (next, damage) =>
      pick(next, [first, second]).create(next, damage)
    const tagged: Sample['create'] = (next, damage) => next(2) === 0
      ? { body: first.create(next, damage), type: 'first' }
      : { body: second.create(next, damage), type: 'second' }
    const members = () => [
      z.object({ body: first.schema, type: z.literal('first') }),
      z.object({ body: second.schema, type: z.literal('second') })
    ] as const
    const recordOf = (pattern: RegExp) => z.record(z.string().regex(pattern), first.schema)
    const isAccepted = (value: unknown): boolean => `${JSON.stringify(value)}`.length % 7 !== 0

    const [schema, create] = pick<() => [z.ZodType, Sample['create']]>(random, [
      () => [z.array(first.schema), items],
      () => [z.array(first.schema).min(1), items],
      () => [z.object(shape), fields],
      () => [z.strictObject(shape), fields],
      () => [z.looseObject(shape), fields],
      () => [z.object(shape).partial().catchall(first.schema), entries],
      () => [recordOf(/^k/), entries],
      // Each side rejects the keys of the other, which the intersection forgives.
      () => [recordOf(/^k/).and(recordOf(/^x/)), entries],
      () => [z.object(shape).and(z.object({ other: z.any().optional() })), fields],
      () => [
        z.tuple([z.literal('x')], first.schema), (next, damage) => ['x', ...items(next, damage)]
      ],
      () => [z.union([first.schema, second.schema]), either],
      () => [z.union([first.schema]), first.create],
      () => [z.union(members()), tagged],
      () => [z.discriminatedUnion('type', members()), tagged],
      () => [z.lazy(() => first.schema), first.create],
      () => [first.schema.optional(), first.create],
      () => [first.schema.catch('caught'), first.create],
      () => [first.schema.refine(watch(isAccepted)), first.create],
      () => [first.schema.refine(watch(async (value) => isAccepted(value))), first.create],
      () => [first.schema.transform(watch((value) => value)), first.create]
    ])()
    return { schema, create }
  }

  return build(1 + random(4))
}

/** A result is JSON, which has no `undefined`. */
function toResult (data: unknown): unknown {
  return JSON.parse(JSON.stringify({ data }))
}

/** The outcome of zod alone, in the form of a reply. */
async function parseAlone (schema: z.ZodType, input: unknown): Promise<Outcome> {
  const { data, error } = await schema.safeParseAsync(input)
  if (error === undefined) return { result: toResult(data) }
  return { issues: error.issues.map(({ path, message }) => ({ path: path.map(String), message })) }
}

interface Outcome { result?: unknown, issues?: object[] }

/** The keys that an intersection forgives also count towards the issues of a reply. */
function isForm (input: unknown, { issues = [] }: Outcome): boolean {
  return issues.length < MAX_ISSUES && !JSON.stringify(input).includes(`${MAX_ISSUES}":`)
}

/** Async issues are listed in the order in which they arrive. */
function sorted (issues: readonly object[] = []): string[] {
  return issues.map((issue) => JSON.stringify(issue)).sort()
}

void t.test(`random schemas give the result of zod alone (seed ${FUZZ_SEED})`, async (t) => {
  const seenByUs = new Set<string>()
  const seenAlone = new Set<string>()
  const seeds = Array.from({ length: SCHEMAS }, (_, index) => FUZZ_SEED + index)
  const procedures = Object.fromEntries(seeds.map((seed) => [`s${seed}`, procedure.query({
    input: buildSample(seed, seenByUs).schema, handler: toResult
  })]))
  const { peer } = await start(t, procedures)
  const counts = { valid: 0, form: 0, large: 0 }
  const differences: object[] = []

  for (const seed of seeds) {
    const { schema, create } = buildSample(seed, seenAlone)
    const random = randomFrom(seed)
    for (let round = 0; round < VALUES; round++) {
      const input = create(random, pick(random, [0, 0, 2, 10, 50, 90]))
      seenByUs.clear()
      seenAlone.clear()
      const alone = await parseAlone(schema, input)
      const { result, error } = await peer.ask(`s${seed}`, input)
      const kind = alone.issues === undefined ? 'valid' : isForm(input, alone) ? 'form' : 'large'
      counts[kind]++
      const isSame = {
        valid: isDeepStrictEqual(result, alone.result),
        form: sorted(error?.issues).join() === sorted(alone.issues).join(),
        large: error?.statusCode === 400
      }[kind]
      const unvalidated = [...seenByUs].filter((argument) => !seenAlone.has(argument))
      if (isSame && unvalidated.length === 0) continue
      differences.push({ seed, round, alone, result, error, unvalidated })
    }
  }
  t.strictSame(differences.slice(0, 3), [])
  t.ok(Object.values(counts).every((count) => count > 10), JSON.stringify(counts))
})
