// The promise under random faults: each message is handled once, or its sender is told.
// A round runs on a frozen clock. FUZZ_SEED repeats its choices, and FUZZ_RUNS sets the rounds.
import type { Test } from 'tap'
import { fixClientTime } from '../helpers/client/memory-route.ts'
import { replace } from '../helpers/client/simulation.ts'
import { exactTest as test, type FrozenClock } from '../helpers/frozen-clock.ts'
import { takeRandomTurns } from '../helpers/one-turn.ts'
import { FUZZ_SEED, pick, randomFrom, runs, type Random } from '../helpers/random.ts'
import { CAMPAIGN } from '../helpers/scale.ts'
import { turns } from '../helpers/until.ts'
import { Device, type Fate } from './model-device.ts'
import { startNode, type World } from './model-node.ts'

const ROUNDS = runs(CAMPAIGN ? 100 : 3).numRuns
const DEVICES = 8
const STEPS = 60
const SMALL_MAILBOX = 40
/** A connection that has lasted this long may reset the backoff. */
const STABLE_MS = 5000

type Rule = (fate: Fate, device: Device) => boolean

const RULES: Record<string, Rule> = {
  'nothing begins twice': ({ begunIn }) => begunIn.length <= 1,
  'nothing is reported twice': ({ reports }) => reports.length <= 1,
  'each task is handled or reported': ({ isHandled, reports }) => isHandled || reports.length > 0,
  'each call settles': ({ isCall, reports }) => !isCall || reports.length > 0,
  'a dropped or unsent task has not begun': ({ begunIn, reports }) =>
    !reports.includes('dropped') || begunIn.length === 0,
  'an answered call was handled': ({ isHandled, reports }) =>
    !reports.includes('answered') || isHandled,
  'only a faulty task is reported as failed or invalid': ({ reports, task }) =>
    task.fault !== undefined || !reports.some((one) => one === 'failed' || one === 'invalid'),
  'only an invalid task is reported as invalid': ({ reports, task }) =>
    !reports.includes('invalid') || task.fault === 'invalid' || task.fault === 'too big',
  'a rejected call was not handled': ({ isHandled, reports }) =>
    !reports.includes('rejected') || !isHandled,
  'a message reaches only the document for which it was made': ({ begunIn, document }) =>
    begunIn.every((one) => one === document),
  'tasks begin in order': (fate, device) => {
    // After a reset, the old connection works off its backlog while the new one begins.
    const isOrdered = (n: number): boolean =>
      !device.hasBadLink || !device.fates[n]!.reports.includes('unconfirmed')
    const begun = device.begun.filter(isOrdered)
    const index = begun.indexOf(fate.task.n)
    return index <= 0 || begun[index - 1]! < fate.task.n
  },
  'on a good link, only faulty tasks go unhandled': ({ isHandled, reports, task }, device) => {
    if (isHandled || task.fault !== undefined || device.hasBadLink || device.leaves) return true
    const changesState = ['changing', 'switching', 'renewing'].includes(device.onOpen)
    return changesState && reports.includes('dropped')
  }
}

for (let round = 0; round < ROUNDS; round++) {
  const seed = FUZZ_SEED + round
  test(`FUZZ_SEED=${seed} FUZZ_RUNS=1`, async (t, clock) => {
    if (seed % 2 === 0) takeRandomTurns(t, randomFrom(seed))
    const devices = await play(t, clock, randomFrom(seed))

    for (const [name, isKept] of Object.entries(RULES)) {
      const violations = devices.flatMap((device) => device.fates
        .filter((fate) => !isKept(fate, device))
        .map((fate) => describe(fate, device)))
      t.strictSame(violations, [], name)
    }
    const restarts = devices.flatMap(({ disconnects }) => disconnects.slice(1))
      .filter(({ attempts, lastedMs, gone }) => attempts === 1 && lastedMs < STABLE_MS && !gone)
    t.strictSame(restarts, [], 'a client makes progress or backs off')
    t.notOk(devices.some(({ lockouts }) => lockouts > 0), 'no backlog blocks an answer to init')
    t.notOk(devices.some(({ hasSocket }) => hasSocket), 'all sockets close')
    t.ok(devices.some(({ begun }) => begun.length > 0), 'tasks have run')
  })
}

async function play (t: Test, clock: FrozenClock, random: Random): Promise<Device[]> {
  fixClientTime(t)
  // For the backoff.
  replace(t, Math, 'random', () => random(1000) / 1000)
  const isLimited = random(3) === 0
  const limits = {
    ...isLimited && { rateLimit: { messages: 30 } },
    ...random(2) === 0 && { maxMailboxLength: SMALL_MAILBOX }
  }
  const world: World = { random, devices: [], limits, connections: new Map() }
  const { devices } = world
  let node = await startNode(t, world)
  for (let id = 0; id < DEVICES; id++) {
    devices.push(new Device(id, random, isLimited, () => node.url(`/${id}`)))
  }
  t.teardown(() => { for (const device of devices) device.close() })
  await runUntil(clock, () => world.connections.size === DEVICES)

  for (let step = 0; step < STEPS; step++) {
    if (random(20) === 0) {
      const old = node
      node = await startNode(t, world)
      const drained = old.app.websock.drain()
      t.teardown(() => drained)
    }
    for (let left = 1 + random(10); left > 0; left--) {
      act(pick(random, devices), world, step > STEPS / 2)
      if (random(4) === 0) await turns()
    }
    for (const device of devices) device.resume()
    await clock.advance(pick(random, [0, 10, 10, 50, 200, 1100]))
  }

  // A task that stays unsettled is left to the rules, whose report is clearer than a timeout.
  await runUntil(clock, () => devices.every(({ isSettled }) => isSettled))
  for (const device of devices) device.close()
  await runUntil(clock, () => !devices.some(({ hasSocket }) => hasSocket))
  // The nodes work off what the last resets have left behind.
  await clock.advance(20_000)
  return devices
}

function act (device: Device, { connections, random }: World, mayLeave: boolean): void {
  const ws = connections.get(device)
  const dice = random(100)
  if (dice < 2) {
    if (device.isOffline) for (let left = 2 * SMALL_MAILBOX; left > 0; left--) device.send()
  } else if (dice < 7) device.switchDocument()
  else if (dice < 45) device.send()
  else if (dice < 65) device.call()
  else if (dice < 75) sendBurst(device, random)
  else if (dice < 83) ws?.ref.post({ ms: pick(random, [0, 30]), throws: random(4) === 0 })
  else if (dice < 91) device.pause()
  else if (dice < 96) {
    if (device.hasBadLink) device.reset()
  } else if (device.leaves && mayLeave) {
    sendBurst(device, random)
    pick(random, [() => device.close(), () => ws?.ref.close(4403), () => ws?.ref.replace()])()
  }
}

function sendBurst (device: Device, random: Random): void {
  for (let left = 2 + random(20); left > 0; left--) {
    if (random(4) === 0) device.call()
    else device.send()
  }
}

/** Lets time pass until the condition is true, for ten minutes at most. */
async function runUntil (clock: FrozenClock, condition: () => boolean): Promise<void> {
  for (let ms = 0; ms < 600_000 && !condition(); ms += 250) await clock.advance(250)
}

function describe ({ task, ...fate }: Fate, device: Device): string {
  const { id, onOpen, hasBadLink, leaves } = device
  return JSON.stringify({ ...task, text: undefined, ...fate, id, onOpen, hasBadLink, leaves })
}
