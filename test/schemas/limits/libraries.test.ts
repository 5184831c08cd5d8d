import { isDeepStrictEqual } from 'node:util'
import { scope, type } from 'arktype'
import t from 'tap'
import * as v from 'valibot'
import { procedure, start } from '../../helpers/procedures/server.ts'
import { FUZZ_SEED, pick, randomFrom, runs } from '../../helpers/random.ts'
import {
  buildArkType, buildValibot, randomShape, randomValue, type Shape, type Spy
} from './library-shapes.ts'

// The limits of valibot and ArkType change nothing for an ordinary value.

const MAX_ISSUES = 50
const VALUES_PER_SCHEMA = 8

const BUILDERS: Record<string, (shape: Shape, spy: Spy) => any> = {
  valibot: buildValibot,
  'async valibot': (shape, spy) => buildValibot(shape, spy, true),
  ArkType: buildArkType
}

const echo = (input: object): object => procedure.query({ input, handler: (value) => ({ value }) })

for (const [library, build] of Object.entries(BUILDERS)) {
  void t.test(`a reply has the value or the issues of ${library} alone`, async (t) => {
    const random = randomFrom(FUZZ_SEED)
    const shapes = Array.from({ length: runs(50).numRuns }, () => randomShape(random, 4))
    let seen: string[] = []
    const spy: Spy = (value) => { seen.push(JSON.stringify(value)) }
    const shared = shapes.map((shape) => build(shape, spy))
    const procedures = Object.fromEntries(shared.map((schema, at) => [`p${at}`, echo(schema)]))
    const { peer } = await start(t, procedures)
    const differences: unknown[] = []

    for (const [at, shape] of shapes.entries()) {
      const alone = build(shape, spy)
      const hasUnion = JSON.stringify(shape).includes('union')
      for (let count = 0; count < VALUES_PER_SCHEMA; count++) {
        const input = randomValue(random, shape, pick(random, [3, 10, 1000]))
        seen = []
        const expected = await validate(alone, input)
        const seenAlone = new Set(seen)
        seen = []
        const { result, error } = await peer.ask(`p${at}`, input)
        const reply = result ?? { issues: error.issues }
        const listed = expected.issues?.slice(0, MAX_ISSUES)
        // A union may report itself in place of a member that has stopped at the limit.
        const mayDiffer = listed?.length === MAX_ISSUES && hasUnion
        const isSame = mayDiffer
          ? error?.statusCode === 400
          : isDeepStrictEqual(reply, listed === undefined ? expected : { issues: listed })
        const unvalidated = seen.filter((value) => !seenAlone.has(value))
        const isAppsParseSame = isDeepStrictEqual(await validate(shared[at], input), expected)
        if (!isSame || unvalidated.length > 0 || !isAppsParseSame) {
          differences.push(JSON.stringify({ shape, input, reply, expected, unvalidated }))
        }
      }
    }
    t.strictSame(differences.slice(0, 1), [])
  })
}

interface Outcome { issues?: object[], value?: unknown }

/** Returns the result in the form of a reply. */
async function validate (schema: any, input: unknown): Promise<Outcome> {
  const { value, issues } = await schema['~standard'].validate(input)
  if (issues === undefined) return { value }
  return {
    issues: Array.from(issues, ({ path = [], message }: any) => ({
      path: Array.from(path, (part: any) => String(part.key ?? part)),
      message: message.slice(0, 200)
    }))
  }
}

const COUNTING: Record<string, (isValid: () => boolean) => object> = {
  valibot: (isValid) => v.array(v.pipe(v.number(), v.check(isValid))),
  ArkType: (isValid) => type('number').narrow(isValid).array()
}

for (const [library, build] of Object.entries(COUNTING)) {
  void t.test(`${library} checks each valid item once, and stops at 50 issues`, async (t) => {
    let checks = 0
    const counting = (isValid: boolean) => echo(build(() => ++checks > 0 && isValid))
    const { peer } = await start(t, { valid: counting(true), invalid: counting(false) })
    const numbers = Array(30_000).fill(1)

    t.strictSame((await peer.ask('valid', numbers)).result.value.length, numbers.length)
    t.equal(checks, numbers.length)
    checks = 0
    const { error } = await peer.ask('invalid', numbers)
    t.strictSame(error.issues.at(-1).path, ['49'])
    // ArkType first finds out that there is an issue.
    t.ok(checks <= MAX_ISSUES + 1, `${checks} checks`)
  })
}

void t.test('the work of valibot for a plain tagged union grows with the message', async (t) => {
  let steps = 0
  const content = v.array(v.lazy((_value): v.GenericSchema => {
    steps++
    return node
  }))
  const node = v.union(['a', 'b', 'c'].map((tag) => v.object({ tag: v.literal(tag), content })))
  const { peer } = await start(t, { save: echo(node) })
  let tree: object = { tag: 'c', content: [] }
  for (let level = 0; level < 100; level++) tree = { tag: 'c', content: [tree] }

  t.strictSame((await peer.ask('save', tree)).result.value, tree)
  t.equal(steps, 100)
})

void t.test('a fallback does not hide that a message is above its budget', async (t) => {
  const next = v.optional(v.lazy((): v.GenericSchema => node))
  const node = v.union(['x', 'y'].map((key) => v.object({ next, [key]: v.number() })))
  const { peer } = await start(t, { save: echo(v.fallback(node, {} as never)) })
  let tree: object = { y: 1 }
  for (let level = 0; level < 30; level++) tree = { next: tree, y: 1 }

  t.match((await peer.ask('save', tree)).error, { statusCode: 400, message: /too many attempts/ })
})

void t.test('the global config of valibot applies, also if it is set later', async (t) => {
  const schema = v.object({ x: v.string((issue) => `in ${issue.lang}`), y: v.string() })
  const { peer } = await start(t, { save: echo(schema) })
  v.setGlobalConfig({ abortEarly: true, lang: 'de' })
  t.teardown(v.deleteGlobalConfig)

  const { error } = await peer.ask('save', { x: 1, y: 1 })
  t.strictSame(error.issues, [{ path: ['x'], message: 'in de' }])
})

void t.test('a getter of v.lazy with a default parameter sees each value', async (t) => {
  const [note, payment] = [v.looseObject({}), v.object({ amount: v.number() })]
  const item = v.lazy(({ kind }: any = {}) => kind === 'note' ? note : payment)
  const { peer } = await start(t, { save: echo(v.array(item)) })

  const { error } = await peer.ask('save', [{ kind: 'note' }, { kind: 'payment', amount: 'all' }])
  t.match(error, { statusCode: 400, issues: [{ path: ['1', 'amount'] }] })
})

void t.test('v.cache forgets a message above its budget', async (t) => {
  const id = v.cache(v.optional(v.union([v.string(), v.number()])))
  const { peer } =
    await start(t, { save: echo(v.objectAsync({ rows: v.arrayAsync(v.number()), id })) })

  const { error } = await peer.ask('save', { rows: Array(50_000).fill(1), id: 'a' })
  t.match(error, { message: /too many values for an async schema/ })
  const valid = { rows: [], id: 'a' }
  t.strictSame((await peer.ask('save', valid)).result, { value: valid })
})

void t.test('an intersection at each level of a large tree stays within the budget', async (t) => {
  const children = v.array(v.lazy((): v.GenericSchema => node))
  const node = v.intersect([v.object({ id: v.number() }), v.object({ children })])
  const { peer } = await start(t, { save: echo(node) })
  let tree: object = { id: 1, children: Array(20_000).fill({ id: 1, children: [] }) }
  for (let level = 0; level < 100; level++) tree = { id: 1, children: [tree] }

  t.equal((await peer.ask('save', tree)).error, undefined)
})

// V8 hashes numbers without a seed, so a `Map` of numbers from a client can take quadratic time.

const FIRST = 1_000_000_000
const NUMBERS = Array.from({ length: 20_000 }, (_, index) => FIRST + index)

const SCHEMAS = {
  uniqueItems: { type: 'array', uniqueItems: true },
  'a recursive type of ArkType': scope({ json: 'number | json[]' }).export().json
}

for (const [name, input] of Object.entries(SCHEMAS)) {
  void t.test(`${name} collects no numbers as the keys of a Map`, async (t) => {
    const { peer } = await start(t, { save: procedure.query({ input, handler: () => 'valid' }) })
    const { set } = Map.prototype
    let largest = 0
    t.teardown(() => { Reflect.set(Map.prototype, 'set', set) })
    Reflect.set(Map.prototype, 'set', function (this: Map<any, any>, key: any, value: any) {
      if (typeof key === 'number' && key >= FIRST) largest = Math.max(largest, this.size)
      return set.call(this, key, value)
    })

    t.equal((await peer.ask('save', NUMBERS)).result, 'valid')
    t.ok(largest < 10, `${largest} keys`)
  })
}
