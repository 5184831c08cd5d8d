// Runs random programs on the latest release and on today's source, and compares what they observe.
import t, { type Test } from 'tap'
import * as client from '../../src/client/index.ts'
import { runs } from '../helpers/random.ts'
import { compare, type Family, type Libraries } from './comparison/compare.ts'
import { OLDER_IDIOMS } from './comparison/older-idioms.ts'
import { PROCEDURES } from './comparison/procedures.ts'
import { loadCurrent, loadRelease, loadReleasedClient } from './release.ts'
import releases from './releases.json'

const { commit } = releases[0]!
const RELEASED: Libraries = {
  server: loadRelease(t, commit), client: loadReleasedClient(t, commit)
}
const CURRENT: Libraries = { server: loadCurrent(), client }
const { seed, numRuns: programs } = runs(200)
/** Has a program that shows each planted difference among its first hundred. */
const PLANTED = { released: RELEASED, seed: 1, programs: 100, maxDifferences: 1 }

void t.test('programs with the older idioms behave as on the latest release', (t) =>
  expectSame(t, OLDER_IDIOMS, CURRENT))

void t.test('programs with procedures behave as on the latest release', (t) =>
  expectSame(t, PROCEDURES, CURRENT))

void t.test('the released client behaves the same with the current server', (t) =>
  expectSame(t, PROCEDURES, { ...CURRENT, client: RELEASED.client }))

void t.test('the current client behaves the same with the released server', (t) =>
  expectSame(t, PROCEDURES, { ...CURRENT, server: RELEASED.server }))

void t.test('finds and shrinks a difference that is planted in the server', async (t) => {
  const topic: any = (name: string) =>
    RELEASED.server.topic(name, { keep: { messages: 1, ms: 600_000 } })
  const current = { ...RELEASED, server: { ...RELEASED.server, topic } }
  const { differences } = await compare(OLDER_IDIOMS, { ...PLANTED, current })
  const actions = JSON.stringify(differences[0]?.program).match(/(?<="name":")(?!task|slow)\w+/g)
  t.match(actions?.sort().join(), /^(append,append,follow|append,follow,store|follow,store,store)$/)
})

void t.test('finds and shrinks a difference that is planted in the client', async (t) => {
  const joinRoom: typeof client.joinRoom = (procedure, input, options) =>
    RELEASED.client.joinRoom(procedure, input, { ...options, onEnd () {} })
  const current = { ...RELEASED, client: { ...RELEASED.client, joinRoom } }
  const { differences: [difference] } = await compare(PROCEDURES, { ...PLANTED, current })
  const missing = difference?.released.filter((line) => !difference.current.includes(line))
  t.match(missing, [/^call \d+: 'ended'$/])
  t.ok(difference!.program.steps.length <= 2, 'a join, and at most the step that ends it')
})

async function expectSame<Program> (
  t: Test, family: Family<Program>, current: Libraries
): Promise<void> {
  const { differences, unstable } =
    await compare(family, { released: RELEASED, current, seed, programs, maxDifferences: 3 })
  for (const difference of differences) {
    const replay = `FUZZ_SEED=${difference.seed} FUZZ_RUNS=1`
    const program = JSON.stringify(difference.program)
    t.strictSame(difference.current, difference.released, replay, { program })
  }
  t.equal(differences.length, 0, `${programs} programs from the seed ${seed} have no difference`)
  t.ok(unstable <= programs / 10, `${unstable} runs had traces that could not be repeated`)
}
