// On a closed connection, several promises settle immediately. A loop that awaits one of them must
// still let the event loop run, or nothing could ever end it.
import type { Duplex } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { createProcedure, topic, type WebsockOptions } from '../../../src/index.ts'
import { startManualRoute } from '../../helpers/manual-link.ts'
import { disableTurns } from '../../helpers/one-turn.ts'
import { closeFrame, text } from '../../helpers/raw.ts'
import type { UntypedRoute } from '../../helpers/server.ts'
import { PATIENT } from '../../helpers/shutdown.ts'
import { gate, until } from '../../helpers/until.ts'

/** A loop over a ref yields last: after 10,000 failures and one more time slice. */
const MAX_STEPS = 200_000

/** Repeats a step until `isDone`. Gives up and returns false instead of freezing the test. */
async function loopUntil (isDone: () => boolean, step: () => Promise<unknown>): Promise<boolean> {
  for (let steps = 0; !isDone() && steps < MAX_STEPS; steps++) await Promise.allSettled([step()])
  return isDone()
}

function loopUntilNextTurn (step: () => Promise<unknown>): Promise<boolean> {
  let hasTurned = false
  setImmediate(() => { hasTurned = true })
  return loopUntil(() => hasTurned, step)
}

/** Uses up time without a turn of the event loop. A loop's time slice is 5 ms. */
async function work (ms: number): Promise<void> {
  for (const end = performance.now() + ms; performance.now() < end;) await Promise.resolve()
}

function start (
  t: Test, handler: UntypedRoute['websocketHandler'] = {}, options: WebsockOptions = {}
) {
  return startManualRoute(t, {
    schema: { websocket: { receive: {}, send: {} } },
    websocketHandler: { handleIn () {}, ...handler }
  }, { websock: { ...PATIENT, ...options } })
}

/** A failed write closes the send queue at once, but the socket reports that only later. */
function failWrites (socket: Duplex): void {
  socket._write = (_chunk, _encoding, done) => { setImmediate(done, new Error('EPIPE')) }
  socket._destroy = (error, done) => { setImmediate(done, error) }
}

void t.test('a task that sends and awaits ws.drained ends when its client drops', async (t) => {
  const { ws, socket } = await start(t)
  failWrites(socket)
  const hasEnded = await new Promise((resolve) => ws.run(async (signal: AbortSignal) => {
    resolve(await loopUntil(() => signal.aborted, () => {
      ws.send('sample'.repeat(10_000))
      return ws.drained()
    }))
  }))
  t.ok(hasEnded)
})

void t.test('a call that awaits drained ends when its client drops', async (t) => {
  let hasEnded: boolean | undefined
  const download = createProcedure().query({
    async handler (_input, { signal, ws }) {
      hasEnded = await loopUntil(() => signal.aborted, () => {
        ws!.send('sample'.repeat(10_000))
        return ws!.drained()
      })
    }
  })
  const { client, socket } = await start(t, { procedures: { download } })
  failWrites(socket)
  await client.send(text('{"$call":"download","ref":1}'))
  await until(() => hasEnded !== undefined)
  t.ok(hasEnded)
})

void t.test('a loop with expensive steps is aborted soon after a failed write', async (t) => {
  const { ws, socket } = await start(t)
  failWrites(socket)
  let wastedSteps = 0
  await loopUntil(() => ws.signal.aborted || wastedSteps === 100, async () => {
    ws.send('sample'.repeat(100_000))
    if (!await ws.drained()) wastedSteps++
    await work(6)
  })
  t.ok(wastedSteps > 0 && wastedSteps < 32, `${wastedSteps} steps follow the failure`)
})

const history = topic('history', { keep: { messages: 10, ms: 60_000 } })

const STEPS: Record<string, (ws: any) => Promise<unknown>> = {
  'ws.drained': (ws) => ws.drained(),
  'ws.ask': (ws) => ws.ask({}),
  'ws.follow': (ws) => ws.follow(history),
  'ws.subscriptionReady': (ws) => ws.subscriptionReady('news')
}

for (const [name, step] of Object.entries(STEPS)) {
  void t.test(`a loop over ${name} yields while closing, and afterwards`, async (t) => {
    const slow = gate()
    const { app, client, socket, ws } = await start(t, { handleIn: () => slow.opened })
    await client.send(text('1'), closeFrame(1000))
    t.ok(await loopUntilNextTurn(() => step(ws)), 'closing')
    slow.open()
    socket.destroy()
    await app.close()
    t.ok(await loopUntilNextTurn(() => step(ws)), 'closed')
  })
}

void t.test('outside a loop, ws.drained is already settled on a closed connection', async (t) => {
  const { ws } = await start(t)
  ws.close()
  t.equal(await Promise.race([ws.drained(), Promise.resolve('pending')]), false)
})

void t.test('a loop over ws.ask yields while a slow client drops the questions', async (t) => {
  const { client, ws } = await start(t, {}, { slowPeer: 'drop', maxBufferedBytes: 1024 })
  client.stopReading()
  ws.send('x'.repeat(100_000))
  await t.rejects(ws.ask({}), /reads too slowly/)
  t.ok(await loopUntilNextTurn(() => ws.ask({})))
})

void t.test('a loop over the ref of a connection that is gone yields', async (t) => {
  const { app } = await start(t)
  const ref = app.websock.ref('restarted.1')
  t.equal(await ref.replace(), false)
  t.ok(await loopUntilNextTurn(() => ref.replace()), 'replace')
  t.ok(await loopUntilNextTurn(() => ref.ask({})), 'ask')
})

void t.test('a failed ask that is not retried does not wait for another turn', async (t) => {
  const { app } = await start(t)
  const ref = app.websock.ref('restarted.1')
  let hasTurned = false
  setImmediate(() => { hasTurned = true })
  for (let asks = 0; asks < 20; asks++) {
    await work(2)
    await Promise.allSettled([ref.ask({}), ref.replace()])
  }
  t.equal(hasTurned, false)
})

void t.test('a failed ask schedules nothing that keeps the process alive', async (t) => {
  const { app } = await start(t)
  const countImmediates = (): number =>
    process.getActiveResourcesInfo().filter((type) => type === 'Immediate').length
  // Ends the turn in which the connection opened.
  await nextTurn()
  await nextTurn()
  const before = countImmediates()
  await Promise.allSettled([app.websock.ref('restarted.1').ask({})])
  t.equal(countImmediates(), before)
})

void t.test('a join\'s signal is aborted before its methods settle immediately', async (t) => {
  let call: any
  const room = createProcedure().join({ message: {}, handler (_input, given) { call = given } })
  const { client, ws } = await start(t, { procedures: { room } })
  await client.send(text('{"$call":"room","ref":1,"kind":"join"}'))
  const events: string[] = []
  call.signal.addEventListener('abort', () => events.push('aborted'))
  const turned = nextTurn().then(() => events.push('next turn'))
  // Nothing is awaited between closing and the calls, so a late abort would follow their results.
  ws.close()
  const results = [call.subscribe('news'), call.revokeOn('ban'), call.follow(history)]
  await Promise.all([turned, ...results.map((result) => result.then(() => events.push('settled')))])
  t.strictSame(events, ['aborted', 'settled', 'settled', 'settled', 'next turn'])
})

void t.test('the last messages of a client can each await drained without a turn', async (t) => {
  disableTurns(t)
  const slow = gate()
  let handled = 0
  const { client } = await start(t, {
    async handleIn (_message, _state, ws) {
      await slow.opened
      await work(2)
      for (let calls = 0; calls < 100; calls++) await ws.drained()
      handled++
    }
  })
  await client.send(...Array(20).fill(text('1')), closeFrame(1000))
  const handledInOneTurn = new Promise((resolve) => setImmediate(() => resolve(handled)))
  slow.open()
  t.equal(await handledInOneTurn, 20)
})
