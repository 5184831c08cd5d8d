import { once } from 'node:events'
import t from 'tap'
import { gate, turns, until } from '../helpers/until.ts'
import { errorReply, fail, HIDDEN, MODES, start, statusError, type Callback } from './helpers.ts'

const later = (task: (signal: AbortSignal, ws: any) => unknown): Callback =>
  (_message, _state, ws) => ws.replyLater((signal: AbortSignal) => task(signal, ws))

void t.test('replies with the 4xx error of a task', async (t) => {
  const { peer } = await start(t, { requests: { report: later(() => fail(statusError(404))) } })
  t.strictSame(await peer.ask({ event: 'report', ref: 1 }), errorReply(1, 404))
})

void t.test('hides and logs any other error of a task, and stays open', async (t) => {
  const { peer, logs } = await start(t, {
    requests: { report: later(async () => fail(new Error('secret'))) }
  })
  t.strictSame(await peer.ask({ event: 'report', ref: 1 }), { $reply: 1, error: HIDDEN })
  t.strictSame(logs.map(({ callback, err }) => [callback, err?.message]), [['ws.run', 'secret']])
  t.strictSame(await peer.rest(), [])
})

void t.test('replies with 500 if the result of a task cannot be serialized', async (t) => {
  const { peer } = await start(t, { requests: { report: later(() => new Set()) } })
  t.strictSame(await peer.ask({ event: 'report', ref: 1 }), { $reply: 1, error: HIDDEN })
})

for (const [mode, wrap] of Object.entries(MODES)) {
  void t.test(`${mode}: the reply follows what its task has sent`, async (t) => {
    const { peer } = await start(t, {
      requests: {
        succeeds: wrap(later((_signal, ws) => { ws.send({ progress: 1 }) })),
        fails: wrap(later((_signal, ws) => {
          ws.send({ progress: 2 })
          throw statusError(409)
        }))
      }
    })
    peer.send({ event: 'succeeds', ref: 1 })
    t.strictSame(await peer.take(2), [{ progress: 1 }, { $reply: 1, result: null }])
    peer.send({ event: 'fails', ref: 2 })
    t.strictSame(await peer.take(2), [{ progress: 2 }, errorReply(2, 409)])
  })
}

void t.test("with taskOverflow 'throw', a request above maxTasks gets a 500", async (t) => {
  const { opened, open } = gate()
  const { peer, logs } = await start(t, {
    requests: { report: later(() => opened) }, options: { maxTasks: 1 }
  })
  peer.send({ event: 'report', ref: 1 })
  t.strictSame(await peer.ask({ event: 'report', ref: 2 }), { $reply: 2, error: HIDDEN })
  t.equal(logs[0]?.err?.code, 'FST_WEBSOCK_LIMIT_REACHED')
  open()
  t.strictSame(await peer.next(), { $reply: 1, result: null })
})

void t.test("with taskOverflow 'wait', a request above maxTasks waits", async (t) => {
  const { opened, open } = gate()
  let started = 0
  const { peer } = await start(t, {
    requests: { report: later(() => { started++; return opened }) },
    options: { maxTasks: 1, taskOverflow: 'wait' }
  })
  for (const ref of [1, 2]) peer.send({ event: 'report', ref })
  await until(() => started > 0)
  await turns()
  t.equal(started, 1)
  open()
  t.strictSame(await peer.take(2), [{ $reply: 1, result: null }, { $reply: 2, result: null }])
})

void t.test('a disconnect aborts the task without a logged error', async (t) => {
  const events: string[] = []
  const { peer, logs } = await start(t, {
    requests: {
      report: later(async (signal) => {
        events.push('started')
        await once(signal, 'abort')
        throw new Error('cancelled')
      })
    },
    handler: { terminate: () => { events.push('terminated') } }
  })
  peer.send({ event: 'report', ref: 1 })
  await until(() => events.includes('started'))
  peer.client.socket.terminate()
  await until(() => events.includes('terminated'))
  t.strictSame(logs, [])
})

void t.test('a graceful shutdown sends finished replies, and none for aborted tasks', async (t) => {
  const { opened, open } = gate()
  const { peer, websock } = await start(t, {
    requests: {
      short: later(() => opened),
      endless: later(async (signal) => fail(await once(signal, 'abort')))
    },
    handler: { handleDrain: () => open() },
    options: { terminateTimeoutMs: 1_000 }
  })
  peer.send({ event: 'endless', ref: 1 })
  peer.send({ event: 'short', ref: 2 })
  await peer.rest()
  const drained = websock.drain()
  t.strictSame(await peer.next(), { $reply: 2, result: null })
  await t.rejects(peer.next(), /closed 1012/)
  await drained
})

void t.test('a slow reader gets every late reply', async (t) => {
  const text = 'x'.repeat(2 ** 20)
  let finished = 0
  const { peer } = await start(t, {
    requests: { report: later(async () => { finished++; return text }) }
  })
  const refs = Array.from({ length: 12 }, (_, index) => index)
  peer.client.socket.pause()
  for (const ref of refs) peer.send({ event: 'report', ref })
  await until(() => finished === refs.length)
  await turns()
  peer.client.socket.resume()
  const replies = await peer.take(refs.length)
  t.strictSame(replies.map(({ $reply }) => $reply).sort((a, b) => a - b), refs)
})
