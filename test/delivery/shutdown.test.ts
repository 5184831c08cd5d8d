import { range, Sender, settle, start } from '../helpers/client/sender.ts'
import { Site, type SiteSpec } from '../helpers/client/site.ts'
import { test, type FrozenClock } from '../helpers/frozen-clock.ts'
import type { Teardown } from '../helpers/server.ts'
import { pass } from '../helpers/shutdown.ts'
import { gate, turns, until } from '../helpers/until.ts'

/** Half of the default `terminateTimeoutMs`. */
const HALF_TIME_MS = 2500
const LOGIN = 100

async function passHalfTime (clock: FrozenClock): Promise<void> {
  await clock.advance(HALF_TIME_MS)
  // The server's timeout ends with a timer of 0 ms, which is real, and fires before this one.
  await new Promise((resolve) => { setTimeout(resolve, 0) })
}

/** Starts a deploy while job 1 is running and job 2 is queued. Job 3 arrives during the drain. */
async function deployWithBacklog (t: Teardown, hasOnOpen: boolean, spec: SiteSpec = {}) {
  const save = gate()
  const site = await Site.start(t, { ...spec, script: { 1: () => save.opened } })
  const sender = hasOnOpen ? logInOnOpen(t, site) : new Sender(t, site)
  const untilReceived = (jobs: number): Promise<void> =>
    site.untilReceived(jobs + Number(hasOnOpen))
  await sender.untilOpen()
  sender.send(1, 2)
  await untilReceived(2)
  await site.deploy()
  await turns()
  sender.send(3)
  await untilReceived(3)
  return { site, sender, save }
}

function logInOnOpen (t: Teardown, site: Site): Sender {
  const sender: Sender = new Sender(t, site, {
    onOpen: () => sender.send(LOGIN), scope: () => LOGIN
  })
  return sender
}

/** Each connection has another user, so nothing can be resent. */
function logInAsAnother (t: Teardown, site: Site): Sender {
  let logins = 0
  const sender: Sender = new Sender(t, site, {
    onOpen: () => sender.send(LOGIN + logins++), scope: () => logins
  })
  return sender
}

test('a shutdown finishes the queue, and hands back what arrives later', async (t) => {
  const { site, sender, save } = await deployWithBacklog(t, false)
  save.open()

  t.strictSame(await sender.finish(), {
    runs: [[1, 2], [3]], dropped: [], lost: [], ends: ['1012']
  })
  t.equal(await site.countUnhandled(), 0)
})

test('after half of terminateTimeoutMs, it hands back the queue too', async (t, clock) => {
  const { site, sender, save } = await deployWithBacklog(t, false)
  await passHalfTime(clock)
  save.open()

  t.strictSame(await sender.finish(), {
    runs: [[1], [2, 3]], dropped: [], lost: [], ends: ['1012']
  })
  t.equal(await site.countUnhandled(), 0)
})

test('with onOpen, it makes the client pause after half of the time', async (t, clock) => {
  const { sender, save } = await deployWithBacklog(t, true)
  let isPaused = false
  sender.socket.on('message', (data) => { isPaused ||= String(data).includes('"pause":true') })
  await passHalfTime(clock)
  await until(() => isPaused)
  t.strictSame(sender.send(4), ['queued'])
  save.open()

  t.strictSame(await sender.finish(), {
    runs: [[LOGIN, 1, 2, 3], [LOGIN, 4]], dropped: [], lost: [], ends: ['1012']
  })
})

test('with onOpen, it handles a message that was sent before the client knew', async (t) => {
  const site = await Site.start(t, {})
  const sender = logInAsAnother(t, site)
  await site.untilReceived(1)
  sender.socket.pause()
  await site.deploy()
  await turns()
  t.strictSame(sender.send(1), ['sent'])
  sender.socket.resume()
  await until(() => site.runs[1]?.length === 1)

  t.strictSame(await sender.finish(), {
    runs: [[LOGIN, 1], [LOGIN + 1]], dropped: [], lost: [], ends: ['1012']
  })
})

test('with onOpen, it handles an upload that is ahead of the confirmation', async (t, clock) => {
  const save = gate()
  const site = await Site.start(t, { script: { 1: () => save.opened } })
  const sender = logInAsAnother(t, site)
  await site.untilReceived(1)
  sender.send(...range(1, 40).map((n) => ({ n, text: 'x'.repeat(50_000) })))
  await until(() => site.runs[0]!.length === 2)
  await site.deploy()
  await turns()
  await passHalfTime(clock)
  await passHalfTime(clock)
  save.open()
  await until(() => site.runs[1]?.length === 1)

  t.strictSame(await sender.finish(), {
    runs: [[LOGIN, ...range(1, 40)], [LOGIN + 1]], dropped: [], lost: [], ends: ['1012']
  })
})

test('it waits half of the time for a client that does not confirm the pause', async (t, clock) => {
  const site = await Site.start(t, {})
  const sender = logInOnOpen(t, site)
  await site.untilReceived(1)
  sender.socket.pause()
  await site.deploy()
  await turns()
  const { signal } = site.connections[0]!
  t.equal(signal.aborted, false)
  await passHalfTime(clock)

  t.equal(signal.aborted, true)
  sender.socket.resume()
})

test("with shutdownMessages: 'drop', it hands back all but the running message", async (t) => {
  const { site, sender, save } =
    await deployWithBacklog(t, false, { options: { shutdownMessages: 'drop' } })
  save.open()

  t.strictSame(await sender.finish(), {
    runs: [[1], [2, 3]], dropped: [], lost: [], ends: ['1012']
  })
  t.equal(await site.countUnhandled(), 0)
})

test('a callback that outlasts the drain is unconfirmed', async (t, clock) => {
  const options = { terminateTimeoutMs: 500 }
  const { sender, save } = await deployWithBacklog(t, false, { options })
  await pass(clock, 12 * options.terminateTimeoutMs + 500)

  t.strictSame(await sender.finish(), {
    runs: [[1], [2, 3]], dropped: [], lost: [[1, 'unconfirmed']], ends: ['1012']
  })
  save.open()
})

test('the old node handles all messages of a client that closes during the drain', async (t) => {
  const { site, sender, save } = await deployWithBacklog(t, false)
  sender.close()
  await turns()
  save.open()

  t.strictSame(await sender.finish(), { runs: [[1, 2, 3]], dropped: [], lost: [], ends: [] })
  t.equal(await site.countUnhandled(), 0)
})

test('it does so too for a client whose link is reset', async (t) => {
  const { site, sender, save } = await deployWithBacklog(t, false)
  sender.socket.terminate()
  await until(() => site.runs.length === 2)
  save.open()
  await until(() => site.runs[0]!.length === 3)

  t.strictSame(site.runs, [[1, 2, 3], []])
  t.strictSame(sender.lost, [[1, 'unconfirmed'], [2, 'unconfirmed'], [3, 'unconfirmed']])
})

test('a call that crosses the close frame is answered by the next node', async (t, clock) => {
  const { site, sender } = await start(t)
  sender.socket.pause()
  await site.deploy()
  await passHalfTime(clock)
  await until(() => site.connections[0]!.signal.aborted)
  const call = settle(sender.api.save({ n: 1 }))
  sender.socket.resume()

  t.equal(await call, 1)
  t.strictSame(site.runs, [[], [1]])
})
