import t from 'tap'
import { deepStrictEqual } from 'node:assert'
import { setImmediate as turn } from 'node:timers/promises'
import * as fc from 'fast-check'
import { Mailbox, type MailboxItem } from '../../../src/server/connection/mailbox/mailbox.ts'
import { EventLoop } from '../../../src/server/scheduling/event-loop.ts'
import { disableTurns } from '../../helpers/one-turn.ts'
import { runs, weigh } from '../../helpers/random.ts'
import { CAMPAIGN } from '../../helpers/scale.ts'
import { watchProcess } from '../../helpers/until.ts'
import { runPlan, World } from './lifecycle.ts'
import type { Op } from './lifecycle-model.ts'

/** What a callback, or the test, does with a mailbox. */
interface Action { type: string, bytes?: number }
interface Command extends Action { async?: boolean, actions?: readonly Action[], length?: number }
interface Scripted extends MailboxItem { n: number, async: boolean, actions: readonly Action[] }
type Frame = Scripted & { readonly bytes: number }
interface Tested extends Pick<Mailbox<Scripted>, 'post' | 'offer'> {
  close (): void
  retain (isKept: (item: Scripted) => boolean): void
}

interface Limits { maxMailboxLength: number, maxMailboxBytes: number, maxMailboxInfos: number }

const isFrame = (item: Scripted): item is Frame => item.bytes !== undefined
const isInfo = (item: Scripted): boolean => !isFrame(item) && item.isSystem !== true

function act (subject: Tested, log: string[], one: Command, n: number): void {
  const { type, bytes = 0, async = false, actions = [] } = one
  const item = { n, async, actions }
  if (type === 'close') subject.close()
  else if (type === 'retain') subject.retain(isFrame)
  else if (type === 'frame') subject.post({ ...item, bytes })
  else {
    const taken = subject.offer(type === 'system' ? { ...item, isSystem: true } : item)
    log.push(`offers ${n} ${taken}`)
  }
}

/** The items that a callback creates are numbered by their creator. */
function deliver (subject: Tested, log: string[], { n, actions }: Scripted): void {
  log.push(`starts ${n}`)
  for (const [i, action] of actions.entries()) act(subject, log, action, n * 10 + i)
}

/** A model of the mailbox: a simple array. */
class MailboxModel {
  readonly limits: Limits
  readonly log: string[] = []
  waiting: Scripted[] = []
  staged: Scripted[] = []
  running: Scripted | undefined
  full = false
  closed = false

  constructor (limits: Limits) {
    this.limits = limits
  }

  /** The fraction of the tighter limit that the queued frames use. */
  get load (): number {
    let [load, frames, sum] = [0, 0, 0]
    for (const { bytes } of this.waiting) {
      if (bytes === undefined) continue
      sum += bytes
      // The size of a single frame does not count.
      const byteLoad = ++frames > 1 ? sum / this.limits.maxMailboxBytes : 0
      load = Math.max(frames / this.limits.maxMailboxLength, byteLoad)
      if (load >= 1) break
    }
    return load
  }

  post (item: Scripted): void {
    if (this.closed) return
    if (this.running === undefined) return this.#start(item)
    this.waiting.push(item)
    if (!this.full && this.load >= 1) this.#mark(true)
  }

  offer (item: Scripted): boolean {
    const infos = [...this.waiting, ...this.staged].filter(isInfo).length
    if (this.closed || (isInfo(item) && infos >= this.limits.maxMailboxInfos)) return false
    this.staged.push(item)
    return true
  }

  close (): void { this.retain(() => false) }

  retain (isKept: (item: Scripted) => boolean): void {
    this.closed = true
    this.waiting = this.waiting.filter(isKept)
    this.staged = []
  }

  finish (): void {
    this.log.push(`ends ${this.running?.n}`)
    this.running = undefined
    this.#next()
  }

  turn (): void {
    this.waiting.push(...this.staged.splice(0))
    if (this.running === undefined) this.#next()
  }

  #next (): void {
    const next = this.waiting.shift()
    if (next === undefined) return
    if (this.full && this.load <= 0.5) this.#mark(false)
    this.#start(next)
  }

  #start (item: Scripted): void {
    this.running = item
    deliver(this, this.log, item)
    if (!item.async) this.finish()
  }

  #mark (full: boolean): void {
    this.full = full
    this.log.push(full ? 'full' : 'resume')
  }
}

/** Runs the commands on a mailbox and on its model. Counts read pauses and rejected infos. */
async function compareMailboxes (
  limits: Limits, commands: readonly Command[], seen: { full: number, refused: number }
): Promise<void> {
  const log: string[] = []
  let finish = (): void => {}
  const mailbox: Mailbox<Scripted> = new Mailbox<Scripted>({
    limits,
    io: { loop: new EventLoop() },
    enter: (call, self, arg) => call.call(self, arg),
    deliver (item) {
      deliver(mailbox, log, item)
      const end = (): void => { log.push(`ends ${item.n}`) }
      if (!item.async) end()
      else finish = () => { end(); mailbox.next() }
      return !item.async
    },
    holdReading: (full) => log.push(full ? 'full' : 'resume'),
    mailboxIsLong: () => {}
  })
  const model = new MailboxModel(limits)
  const execute = async (one: Command, n: number): Promise<void> => {
    if (one.type === 'turn') {
      await turn()
      model.turn()
    } else if (one.type !== 'finish') {
      for (let i = 0; i < (one.length ?? 1); i++) {
        const frame = { type: 'frame', bytes: i % 2, async: i % 700 === 0 }
        const action = one.type === 'flood' ? frame : one
        act(mailbox, log, action, n * 10_000 + i)
        act(model, model.log, action, n * 10_000 + i)
      }
    } else if (model.running !== undefined) {
      finish()
      model.finish()
      // Waits for microtasks only, because offered infos must not arrive before the next turn.
      await Promise.resolve()
    }
    for (const line of log) {
      if (line === 'full') seen.full++
      if (line.endsWith(' false') && !model.closed) seen.refused++
    }
    deepStrictEqual(log.splice(0), model.log.splice(0))
    const { length } = [...model.waiting, ...model.staged]
    deepStrictEqual([mailbox.length, mailbox.busy], [length, model.running !== undefined])
  }
  for (const [i, one] of commands.entries()) await execute(one, i + 1)
  // The remaining items are delivered. Then no item waits.
  while (model.running !== undefined || model.staged.length > 0) {
    await execute({ type: 'finish' }, 0)
    await execute({ type: 'turn' }, 0)
  }
  deepStrictEqual(model.waiting, [])
}

const from = fc.constantFrom
const only = <T extends string>(...types: T[]) => fc.record({ type: from(...types) })
const newItem = fc.oneof(...weigh<Action>(
  [5, fc.record({ type: from('frame'), bytes: fc.nat({ max: 40 }) })], [4, only('info')],
  [1, only('system')]
))
const action = fc.oneof(...weigh([6, newItem], [1, only('close', 'retain')]))
const actions = fc.array(action, { maxLength: 3, size: 'xsmall' })
const command = fc.oneof(...weigh<Command>(
  [10, fc.tuple(newItem, fc.record({ async: fc.boolean(), actions })).map(
    ([item, script]) => ({ ...item, ...script })
  )],
  [6, only('finish')], [4, only('turn')], [1, only('close', 'retain')],
  [1, fc.record({ type: from('flood'), length: fc.integer({ min: 1, max: 2500 }) })]
))

void t.test('random operations on a mailbox match the model', async (t) => {
  const settings = runs(CAMPAIGN ? 3000 : 500)
  const seen = { full: 0, refused: 0 }
  const upTo = (max: number) => fc.integer({ min: 1, max })
  const limits = fc.record({
    maxMailboxLength: upTo(12), maxMailboxBytes: upTo(200), maxMailboxInfos: upTo(6)
  })
  const commands = fc.array(command, { maxLength: 40, size: 'max' })
  await fc.assert(fc.asyncProperty(limits, commands, (one, list) =>
    compareMailboxes(one, list, seen)), settings)
  t.ok((seen.full > 0 && seen.refused > 0) || settings.numRuns < 100, JSON.stringify(seen))
  t.comment(`${settings.numRuns} mailboxes, ${JSON.stringify(seen)}, seed ${settings.seed}`)
})

const script = fc.record({
  async: fc.boolean(),
  infos: fc.nat({ max: 2 }),
  outcome: fc.oneof(...weigh<string>(
    [8, from('nothing', 'ok', 'push', 'list')],
    [1, from('stop', 'detail', 'error', 'throw', 'unsendable', 'no result', 'bad code')]
  ))
})
const item = fc.tuple(script, from('frame', 'frame', 'fragments', 'ping'))
  .map(([one, kind]) => ({ ...one, kind }))
const op = fc.oneof(...weigh<Op>(
  [10, fc.record({
    type: from('packet'),
    letters: fc.array(item, { maxLength: 6, size: 'max' }),
    close: fc.nat({ max: 19 }).map((n) => n === 0)
  })],
  [10, only('release')],
  [6, fc.record({ type: from('info', 'timer'), script })],
  [1, fc.record({ type: from('close'), code: from(undefined, 1000, 3000, 4999) })],
  [2, only('ticks', 'ticks', 'drain', 'unmasked', 'bad text', 'fin', 'reset')]
))
const lifetime = {
  init: script, terminate: from('sync', 'async', 'throw', 'reject'), eager: fc.boolean()
}
const plan = fc.record({
  ...lifetime, ops: fc.array(op, { maxLength: 16, size: 'max' }), shutdown: from('drop')
})
/** A shutdown begins early, so that most operations happen during it. */
const finishingPlan = fc.record({
  ...lifetime,
  ops: fc.tuple(
    fc.array(op, { maxLength: 3 }),
    fc.array(fc.oneof(...weigh<Op>([8, op], [1, only('request', 'request', 'close', 'fin')])), {
      maxLength: 12, size: 'max'
    })
  ).map(([before, during]) => [...before, { type: 'drain' }, ...during]),
  shutdown: from('finish', 'receipts')
})

void t.test('random operations on a connection match the model', async (t) => {
  disableTurns(t)
  const faults = watchProcess(t, 'unhandledRejection')
  const settings = runs(CAMPAIGN ? 400 : 150)
  const world = new World(t)
  const ends: Record<string, number> = {}
  await fc.assert(fc.asyncProperty(plan, async (one) => {
    const { real, model } = await runPlan(world, one)
    deepStrictEqual(real, model)
    const end = /^terminate (\w+)/.exec(model.log.at(-1) ?? '')?.[1] ?? 'init failed'
    ends[end] = (ends[end] ?? 0) + 1
  }), settings)
  t.strictSame(faults, [])
  t.ok(Object.keys(ends).length === 5 || settings.numRuns < 150, 'all five kinds of end occurred')
  t.comment(`${settings.numRuns} connections, ${JSON.stringify(ends)}, seed ${settings.seed}`)
})

void t.test('random operations during a shutdown with finish match the model', async (t) => {
  disableTurns(t)
  const faults = watchProcess(t, 'unhandledRejection')
  const settings = runs(CAMPAIGN ? 800 : 120)
  const world = new World(t)
  let halfClosed = 0
  await fc.assert(fc.asyncProperty(finishingPlan, async (one) => {
    const { real, model, wasHalfClosed } = await runPlan(world, one)
    deepStrictEqual(real, model)
    if (wasHalfClosed) halfClosed++
  }), settings)
  t.strictSame(faults, [])
  // On average, a quarter of the plans get that far.
  t.ok(halfClosed >= settings.numRuns / 5 || settings.numRuns < 60, 'many got the close frame')
  t.comment(`${settings.numRuns} connections, ${halfClosed} half-closed, seed ${settings.seed}`)
})
