// Runs the job of "Message history and recovery", and its advice on typing indicators.
import t, { type Test } from 'tap'
import { joinRoom as joinProcedure } from '../../../src/client/index.ts'
import { typed } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { joinRoom } from '../../helpers/client/open-client.ts'
import { test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import {
  evaluateBlock, openTab, procedure, serveProcedures
} from '../../helpers/manual/procedure-blocks.ts'
import { turns, until } from '../../helpers/until.ts'

const PAGE = 'guides/message-history'
const GAVE_UP = 'could not end the log of a finished job'

/** Finishes a job on a node that loses the broker before the last line. Another has a viewer. */
async function finishJobInOutage (t: Test, clock: FrozenClock) {
  const lines: object[] = []
  let isFinished = false
  const db = {
    addLine: (_jobId: string, line: object) => lines.push(line),
    listLines: () => lines,
    isFinished: () => isFinished,
    markFinished () { isFinished = true }
  }
  const network = new MemoryNetwork({ log: true })
  const engine = network.createEngine()
  const procedures = await evaluateBlock(PAGE, 'runJob', '{ log }', { db })
  const worker = await serveProcedures(t, procedures, { engine })
  const other = await serveProcedures(t, procedures, { engine: network.createEngine() })
  const runJob = await evaluateBlock(PAGE, 'runJob', 'runJob', { db, app: worker.app })
  await clock.runUntil(() => worker.app.websock.ready() && other.app.websock.ready())

  const seen: string[] = []
  joinProcedure(openTab(t, other).api.log, { jobId: 'j1' }, {
    onJoin: () => seen.push('joined'),
    onMessage: ({ text }: any) => seen.push(text),
    onEnd: () => seen.push('ended')
  })
  await until(() => seen.length > 0)

  async function * work () {
    yield { number: 1, text: 'one' }
    network.goDown(engine)
    yield { number: 2, text: 'two' }
  }
  const job: Promise<string> = runJob('j1', work()).then(() => 'succeeded', String)
  const hasLogged = (message: string) => worker.logs.some(({ msg }) => msg === message)
  await clock.runUntil(() => hasLogged('the end of a topic has failed'))
  return { job, seen, worker, hasLogged, endOutage: () => network.goUp(engine) }
}

test('a job that finishes in a broker outage succeeds, and ends its viewers', async (t, clock) => {
  const { job, seen, hasLogged, endOutage } = await finishJobInOutage(t, clock)
  for (let step = 0; step < 24; step++) await clock.stall(5000)
  const outcome = await Promise.race([job, Promise.resolve('pending')])
  t.equal(outcome, 'succeeded', 'it does not wait for the broker')
  endOutage()
  await clock.runUntil(() => seen.includes('ended'))
  t.strictSame(seen, ['joined', 'one', 'two', 'ended'])
  t.equal(hasLogged(GAVE_UP), false)
})

test('the job gives up with a log entry in an outage of ten minutes', async (t, clock) => {
  const { job, hasLogged } = await finishJobInOutage(t, clock)
  for (let step = 0; step < 120; step++) await clock.stall(5000)
  t.equal(hasLogged(GAVE_UP), true)
  t.equal(await job, 'succeeded')
})

test('the job stops retrying when its app closes', async (t, clock) => {
  const { job, worker, hasLogged } = await finishJobInOutage(t, clock)
  await clock.runUntilSettled(Promise.all([worker.app.close(), job]))
  await turns()
  t.equal(await job, 'succeeded')
  t.equal(hasLogged(GAVE_UP), true)
})

void t.test('typing indicators on a second topic leave the history to the chat', async (t) => {
  const { chatOf, say } = await evaluateBlock(PAGE, 'chatOf', '{ chatOf, say }')
  const watch = procedure.join({
    message: typed<object>(),
    async handler (_input, call) {
      await call.follow(chatOf('lobby'), { last: 50 })
      await call.subscribe('typing lobby')
    }
  })
  const server = await serveProcedures(t, { watch, say })
  const [ann, bob] = [openTab(t, server), openTab(t, server, 'bob')] as const
  const annsRoom = await joinRoom(ann.client)
  await ann.api.say({ room: 'lobby', text: 'one' })
  for (let key = 0; key < 600; key++) server.app.websock.broadcast('typing lobby', { key })
  await until(() => annsRoom.messages.length === 601)

  ann.abandonSocket()
  await bob.api.say({ room: 'lobby', text: 'two' })
  for (const room of [annsRoom, await joinRoom(bob.client)]) {
    await until(() => room.messages.at(-1)?.text === 'two')
    t.strictSame(room.messages.flatMap(({ text }) => text ?? []), ['one', 'two'])
  }
  t.strictSame(annsRoom.joins.map(({ recovered }) => recovered), [false, true])
})
