// Runs random programs on the baseline and on the current source, and compares what they observe.
import t, { type Test } from 'tap'
import { runs } from '../helpers/random.ts'
import { loadBaseline, loadCurrent, type ClientLibrary, type Libraries } from './baseline.ts'
import { compare } from './comparison/compare.ts'

const BASELINE = loadBaseline(t)
const CURRENT = loadCurrent()
const { seed, numRuns: programs } = runs(200)
/** Has a program that shows each planted difference among its first hundred. */
const PLANTED = { baseline: BASELINE, seed: 1, programs: 100, maxDifferences: 1 }

void t.test('programs with procedures behave as on the baseline', (t) => expectSame(t, CURRENT))

void t.test("the baseline's client behaves the same with the current server", (t) =>
  expectSame(t, { ...CURRENT, client: BASELINE.client }))

void t.test("the current client behaves the same with the baseline's server", (t) =>
  expectSame(t, { ...CURRENT, server: BASELINE.server }))

void t.test('finds and shrinks a difference that is planted in the server', async (t) => {
  const topic: any = (name: string) =>
    BASELINE.server.topic(name, { keep: { messages: 1, ms: 600_000 } })
  const current = { ...BASELINE, server: { ...BASELINE.server, topic } }
  const { differences } = await compare({ ...PLANTED, current })
  const actions = JSON.stringify(differences[0]?.program).match(/(?<="name":")\w+/g)
  t.match(actions?.sort().join(), /^(append,append,follow|append,follow,store|follow,store,store)$/)
})

void t.test('finds and shrinks a difference that is planted in the client', async (t) => {
  const joinRoom: ClientLibrary['joinRoom'] = (procedure, input, options) =>
    BASELINE.client.joinRoom(procedure, input, { ...options, onEnd () {} })
  const current = { ...BASELINE, client: { ...BASELINE.client, joinRoom } }
  const { differences: [difference] } = await compare({ ...PLANTED, current })
  const missing = difference?.baseline.filter((line) => !difference.current.includes(line))
  t.match(missing, [/^call \d+: 'ended'$/])
  t.ok(difference!.program.steps.length <= 2, 'a join, and at most the step that ends it')
})

async function expectSame (t: Test, current: Libraries): Promise<void> {
  const { differences, unstable } =
    await compare({ baseline: BASELINE, current, seed, programs, maxDifferences: 3 })
  for (const difference of differences) {
    const replay = `FUZZ_SEED=${difference.seed} FUZZ_RUNS=1`
    const program = JSON.stringify(difference.program)
    t.strictSame(difference.current, difference.baseline, replay, { program })
  }
  t.equal(differences.length, 0, `${programs} programs from the seed ${seed} have no difference`)
  t.ok(unstable <= programs / 10, `${unstable} runs had traces that could not be repeated`)
}
