// Which connections reset the backoff and the count of `giveUp`.
import type { Test } from 'tap'
import { range, Sender, type Options } from '../helpers/client/sender.ts'
import { replace } from '../helpers/client/simulation.ts'
import { crash, INVALID, Site, type SiteSpec } from '../helpers/client/site.ts'
import { test } from '../helpers/frozen-clock.ts'
import { gate, until } from '../helpers/until.ts'

const EVEN_JOBS_FAIL = { script: { 2: crash, 4: crash, 6: crash } }
const SLOW_MS = 6000

/** Returns a sender that is not open yet, and `attempts` at each of its disconnects. */
async function start (t: Test, spec: SiteSpec, options: Options = {}) {
  const attempts: number[] = []
  const site = await Site.start(t, spec)
  const sender = new Sender(t, site, {
    giveUp: (failure) => attempts.push(failure.attempts) === 5, ...options
  })
  const untilClosed = (): Promise<void> => until(() => sender.status === 'closed')
  return { site, sender, attempts, untilClosed }
}

/** Returns a function that lets time pass for `Date.now`. */
function freezeDate (t: Test): (ms: number) => void {
  let now = Date.now()
  replace(t, Date, 'now', () => now)
  return (ms) => { now += ms }
}

test('failing messages do not grow the backoff while others are handled', async (t) => {
  const { sender, attempts } = await start(t, EVEN_JOBS_FAIL)
  sender.send(...range(1, 7))
  await sender.finish()

  t.strictSame(attempts, [1, 1, 1])
})

test('they do grow it while only the messages of onOpen are handled', async (t) => {
  const { sender, attempts } = await start(t, EVEN_JOBS_FAIL, {
    onOpen: () => sender.send(101), scope: () => 'same'
  })
  sender.send(2, 4, 6, 7)
  await sender.finish()

  t.strictSame(attempts, [1, 2, 3])
})

test('start-up messages are no progress', async (t) => {
  const { sender, attempts, untilClosed } = await start(t, EVEN_JOBS_FAIL)
  sender.client.subscribe(({ status }) => { if (status === 'open') sender.send(1, 2, 3) })
  await untilClosed()

  t.strictSame(attempts, range(1, 5))
})

test('invalid messages in a row do not grow the backoff', async (t) => {
  const { sender, attempts } = await start(t, {})
  sender.send(...range(1, 4).map((n) => ({ n, text: INVALID })), 5)
  await sender.finish()

  t.strictSame(attempts, [1, 1, 1, 1])
})

test('they do grow it if onLost sends them again', async (t) => {
  const { sender, attempts, untilClosed } = await start(t, {}, {
    onLost: (job) => sender.send(job)
  })
  sender.send(...range(1, 3).map((n) => ({ n, text: INVALID })))
  await untilClosed()

  t.strictSame(attempts, range(1, 5))
})

test('a client that sends nothing gives up on an init that fails slowly', async (t) => {
  const pass = freezeDate(t)
  const { sender, attempts, untilClosed } = await start(t, {
    async init () {
      await sender.untilOpen()
      pass(SLOW_MS)
      crash()
    }
  })
  await untilClosed()

  t.strictSame(attempts, range(1, 5))
})

test('it gives up on slow connections that never reach its backlog', async (t) => {
  const pass = freezeDate(t)
  const failSlowly = (): void => {
    pass(SLOW_MS)
    crash()
  }
  const { sender, attempts, untilClosed } = await start(t, { script: { 100: failSlowly } }, {
    onOpen: () => sender.send(100), scope: () => 'same'
  })
  sender.send(1)
  await untilClosed()

  t.strictSame([attempts, sender.dropped], [range(1, 5), [1]])
})

test('a connection that has worked for 5 s resets the count, however it ends', async (t) => {
  const pass = freezeDate(t)
  const save = gate()
  const { site, sender, attempts } = await start(t, {
    script: { 2: crash, 4: crash, 6: () => save.opened.then(crash) }
  })
  sender.send(2, 4, 5, 6)
  await until(() => site.runs[2]?.length === 2)
  pass(SLOW_MS)
  save.open()
  await until(() => attempts.length === 3)

  t.strictSame(attempts, [1, 2, 1])
})
