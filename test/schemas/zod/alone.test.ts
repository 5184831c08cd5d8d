// Compares procedures with zod alone, on generated schemas and values. `FUZZ_SEED` selects others.
import t from 'tap'
import { outcomeOf, serve } from '../../helpers/procedures/libraries.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { randomFrom, runs } from '../../helpers/random.ts'
import { toZod } from '../differential/libraries.ts'
import { damage, generateShape, generateValue } from '../differential/shapes.ts'

const { seed, numRuns } = runs(30)
const VALUES_PER_SCHEMA = 8

const RESULTS = {
  'a boolean': (isValid: boolean) => isValid,
  'a promise': (isValid: boolean) => Promise.resolve(isValid)
}

for (const [result, toResult] of Object.entries(RESULTS)) {
  void t.test(`an input is parsed as by zod if its refinements return ${result}`, async (t) => {
    let calls = 0
    const refine = (value: unknown): unknown => {
      calls++
      return toResult(!Object.hasOwn(Object(value), 'extra'))
    }
    const random = randomFrom(seed)
    const shapes = Array.from({ length: numRuns }, () => generateShape(random))
    const { caller } = await serve(t, 'typebox', Object.fromEntries(shapes.map((shape, i) =>
      [`p${i}`, procedure.query({ input: toZod(shape, refine), handler: (data) => ({ data }) })])))

    for (const [i, shape] of shapes.entries()) {
      const alone = toZod(shape, refine)
      for (let n = 0; n < VALUES_PER_SCHEMA; n++) {
        const valid = generateValue(random, shape)
        const value = n % 2 === 0 ? valid : damage(random, valid)
        calls = 0
        const { data, error } = await alone.safeParseAsync(value)
        const issues = error?.issues.map(({ path, message }) =>
          ({ path: path.map(String), message }))
        const callsAlone = calls
        calls = 0
        const outcome = await outcomeOf(caller[`p${i}`](value))
        const actual = { data: issues ? undefined : outcome.data, issues: outcome.issues }
        t.strictSame(actual, { data, issues }, `schema ${i} of seed ${seed}`, { shape, value })
        // A union's members with a wrong literal are skipped.
        if (JSON.stringify(shape).includes('"union"')) t.ok(calls <= callsAlone)
        else t.equal(calls, callsAlone)
      }
    }
  })
}
