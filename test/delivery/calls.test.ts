import { readStream, ReplyError } from '../../src/client/index.ts'
import { settle, start, type Sender } from '../helpers/client/sender.ts'
import { confirm, crash, INVALID, type Context, type Job } from '../helpers/client/site.ts'
import { test } from '../helpers/frozen-clock.ts'
import { gate, until } from '../helpers/until.ts'

const LOST = { code: 'lost', sent: true }

const respond = (ws: Context, { n, ref }: Job): unknown => ws.push(JSON.stringify({ n, ref }))

async function readAll (stream: AsyncIterable<unknown>): Promise<unknown[]> {
  const messages: unknown[] = []
  for await (const message of stream) messages.push(message)
  return messages
}

test('resends the calls, streams and requests that never began, in order', async (t) => {
  const { sender } = await start(t, { script: { 1: crash, 4: respond } })
  sender.send(1)
  const call = sender.api.save({ n: 2 })
  sender.send(3)
  const request = sender.client.request({ n: 4 }).then(({ n }) => n)
  const stream = readAll(readStream(sender.api.watch, { n: 5 }))

  t.strictSame(await Promise.all([call, request, stream]), [2, 4, [5]])
  t.strictSame(await sender.finish(), {
    runs: [[1], [2, 3, 4, 5]], dropped: [], lost: [[1, 'failed']], ends: ['1011']
  })
})

test('a call that throws gets its error, and keeps the connection', async (t) => {
  const { sender } = await start(t, { script: { 1: crash } })
  const call = sender.api.save({ n: 1 })
  sender.send(2)

  await t.rejects(call, ReplyError)
  t.strictSame(await sender.finish(), { runs: [[1, 2]], dropped: [], lost: [], ends: [] })
})

test('after a final code, a call that never began rejects as not sent', async (t) => {
  const { sender } = await start(t, { script: { 1: (ws) => ws.stop('normal', 4403) } })
  sender.send(1)
  const calls = [sender.api.save({ n: 2 }), sender.api.save({ n: 3 }, { retry: true })]

  const unsent = { code: 'closed', sent: false }
  t.strictSame(await Promise.all(calls.map(settle)), [unsent, unsent])
  t.strictSame(await sender.finish(), { runs: [[1]], dropped: [], lost: [], ends: ['4403'] })
})

for (const { retry, result, runs } of [
  { retry: false, result: LOST, runs: [[1], [2]] },
  { retry: true, result: 1, runs: [[1], [1, 2]] }
]) {
  test(`a begun call ${retry ? 'runs again with' : 'rejects without'} retry`, async (t) => {
    const save = gate()
    const { site, sender } = await start(t, { script: { 1: () => save.opened } })
    const calls = [sender.api.save({ n: 1 }, { retry }), sender.api.save({ n: 2 })].map(settle)
    await until(() => site.runs[0]!.length === 1)
    site.connections[0]!.ref.close(1012)
    await until(() => sender.ends.length === 1)
    save.open()

    t.strictSame(await Promise.all(calls), [result, 2])
    t.strictSame(await sender.finish(), { runs, dropped: [], lost: [], ends: ['1012'] })
  })
}

test('a stream that has begun is not resent', async (t) => {
  const load = gate()
  const { site, sender } = await start(t, { script: { 1: () => load.opened } })
  const stream = settle(readAll(readStream(sender.api.watch, { n: 1 })))
  await until(() => site.runs[0]!.length === 1)
  site.connections[0]!.ref.close(1012)

  t.strictSame(await stream, LOST)
  load.open()
  sender.send(2)
  t.strictSame((await sender.finish()).runs, [[1], [2]])
})

test('a concurrent call that waits for a slot counts as begun', async (t) => {
  const load = gate()
  const { site, sender } = await start(t, {
    script: { 1: () => load.opened }, options: { maxConcurrentCalls: 1 }
  })
  const streams = [1, 2].map((n) => settle(readAll(readStream(sender.api.watch, { n }))))
  await site.untilReceived(2)
  site.connections[0]!.ref.close(1012)

  t.strictSame(await Promise.all(streams), [LOST, LOST])
  t.strictSame(site.runs.flat(), [1])
  load.open()
})

const CULPRITS = {
  fails: { job: { n: 1 }, firstRuns: [1], code: 'lost' },
  'is invalid': { job: { n: 1, text: INVALID }, firstRuns: [], code: 'invalid' },
  'is too big': { job: { n: 1, text: 'x'.repeat(2000) }, firstRuns: [], code: 'invalid' }
}

for (const [name, { job, firstRuns, code }] of Object.entries(CULPRITS)) {
  test(`a request that ${name} rejects despite retry, and spares the next one`, async (t) => {
    const { site, sender } = await start(t, {
      script: { 1: crash, 2: respond }, options: { maxMessageBytes: 1000 }
    })
    const culprit = settle(sender.client.request(job, { retry: true }))
    const next = sender.client.request({ n: 2 }, { retry: true })

    t.strictSame(await culprit, { code, sent: true })
    t.equal((await next).n, 2)
    t.strictSame(site.runs, [firstRuns, [2]])
    t.strictSame(sender.lost, [], 'a request does not go to onLost')
  })
}

test('a call that was aborted is not resent', async (t) => {
  const save = gate()
  const { sender } = await start(t, { script: { 1: () => save.opened.then(crash) } })
  const abort = new AbortController()
  sender.send(1)
  const call = sender.api.save({ n: 2 }, { signal: abort.signal })
  sender.send(3)
  abort.abort()
  await t.rejects(call, { name: 'AbortError' })
  save.open()

  t.strictSame((await sender.finish()).runs, [[1], [3]])
})

test('after a reset, a call in flight rejects as sent, and one with retry is resent', async (t) => {
  const { sender } = await start(t)
  sender.socket.pause()
  const calls = [sender.api.save({ n: 1 }), sender.api.save({ n: 2 }, { retry: true })].map(settle)
  sender.socket.terminate()

  t.strictSame(await Promise.all(calls), [LOST, 2])
})

test('an answer that client.send has sent out of turn is not resent', async (t) => {
  const { sender } = await start(t, {
    script: { 1: (ws) => ws.ask(confirm).then(crash) }
  })
  sender.client.on('confirm', ({ ref }) => {
    sender.client.send({ n: 3, ref })
    sender.send(4)
  })
  sender.send(1, 2)

  t.strictSame(await sender.finish(), {
    runs: [[1], [2, 4]], dropped: [], lost: [[1, 'failed']], ends: ['1011']
  })
})

test('an answer to an idle connection is confirmed like a message', async (t) => {
  const { site, sender } = await start(t)
  sender.client.on('confirm', ({ ref }) => { sender.client.send({ n: 1, ref }) })
  await site.connections[0]!.ref.ask(confirm)

  t.strictSame(await sender.finish(), { runs: [[]], dropped: [], lost: [], ends: [] })
})

test('the answers of client.answer and text pings do not shift the numbers', async (t) => {
  const { site, sender } = await start(t, { script: { 2: crash } }, { ping: true })
  sender.client.answer('confirm', () => ({ n: 0 }))
  await site.connections[0]!.ref.ask(confirm)
  sender.client.wake()
  t.equal(await sender.nextFrame(), '\x80')
  sender.send(1, 2, 3)

  t.strictSame(await sender.finish(), {
    runs: [[1, 2], [3]], dropped: [], lost: [[2, 'failed']], ends: ['1011']
  })
})

function forbid (): never {
  throw Object.assign(new Error('Forbidden'), { statusCode: 403 })
}

function failWithRetry ({ api }: Sender, n: number): Promise<unknown> {
  return api.save({ n }, { retry: true }).catch((error: unknown) => error)
}

test('the error of a first attempt is not retried, whatever the reply says', async (t) => {
  const { sender } = await start(t, { script: { 1: forbid } })
  const { socket } = sender
  const deliver = socket.onmessage!
  socket.onmessage = ({ data }) => {
    deliver({ data: String(data).replace('"statusCode"', '"retried":true,"statusCode"') } as never)
  }

  t.hasStrict(await failWithRetry(sender, 1), { statusCode: 403, retried: false })
})

test('nor is that of a call that was resent because it had not begun', async (t) => {
  const { site, sender } = await start(t, { script: { 1: crash, 2: forbid } })
  sender.send(1)

  t.hasStrict(await failWithRetry(sender, 2), { statusCode: 403, retried: false })
  t.strictSame(site.runs, [[1], [2]])
})

for (const handover of [true, false]) {
  test(`an error after a lost attempt is retried, with handover: ${handover}`, async (t) => {
    let attempts = 0
    const loseReply = (): void => attempts++ === 0 ? sender.socket.terminate() : forbid()
    const { site, sender } = await start(t, { script: { 1: loseReply } }, { handover })

    t.hasStrict(await failWithRetry(sender, 1), { statusCode: 403, retried: true })
    t.strictSame(site.runs, [[1], [1]])
  })
}

test('it stays retried if another connection in between has not begun it', async (t) => {
  let attempts = 0
  const loseReply = (): void => attempts++ === 0 ? sender.socket.terminate() : forbid()
  const { site, sender } = await start(t, {
    script: { 1: loseReply }, init: (index) => index === 1 ? crash() : undefined
  })

  t.hasStrict(await failWithRetry(sender, 1), { statusCode: 403, retried: true })
  t.strictSame(site.runs, [[1], [], [1]])
})
