// Random joins, leaves, revocations and disconnects against a real server. Each subscription must
// get every message of its room once and in order, or a reset, and nothing may leak.
// `FUZZ_SEED=7` chooses another sequence of steps.
import { setImmediate as nextTurn } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import {
  connect, createApi, joinRoom, type Client, type Subscription
} from '../../../src/client/index.ts'
import {
  createProcedure, defineWebsocketRoute, topic, typed, type ContractOf
} from '../../../src/index.ts'
import { FUZZ_SEED, pick, randomFrom, type Random } from '../../helpers/random.ts'
import { CAMPAIGN } from '../../helpers/scale.ts'
import { startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const STEPS = CAMPAIGN ? 30_000 : 2500
const CLIENTS = 3
const ROOMS = ['a', 'b', 'c']
/** Below the server's limit of 16 joins of one kept topic per connection. */
const MAX_JOINS_PER_CLIENT = 8
/** So short that a burst during a disconnect causes a reset. */
const KEPT_MESSAGES = 10

interface Line { room: string, n: number }
type Contract = ContractOf<ReturnType<typeof defineRooms>>

const linesOf = (room: string) =>
  topic<{ Message: Line }>(room, { keep: { messages: KEPT_MESSAGES, ms: 600_000 } })
const revocationsOf = (room: string): string => `revoke ${room}`

/** One join in ten fails with 403 or 503. The others return how many lines the room has. */
function defineRooms (lineCounts: ReadonlyMap<string, number>, random: Random) {
  const open = createProcedure().join({
    input: typed<{ room: string }>(),
    message: typed<Line>(),
    async handler ({ room }, call) {
      await call.revokeOn(revocationsOf(room))
      call.track(room, 'member')
      await call.follow(linesOf(room), { last: 3 })
      // Like a permission check, during which lines and revocations arrive.
      for (let turns = random(3); turns > 0; turns--) await nextTurn()
      if (random(10) > 0) return lineCounts.get(room) ?? 0
      throw Object.assign(new Error('failed'), { statusCode: pick(random, [403, 503]) })
    }
  })
  return defineWebsocketRoute({ websocketHandler: { procedures: { open } } })
}

/** A server whose rooms have numbered lines. */
async function startRooms (t: Test, random: Random) {
  const lineCounts = new Map(ROOMS.map((room) => [room, 0]))
  const route = defineRooms(lineCounts, random)
  const server = await startServer(t, (app) => { app.get('/', route) }, { level: 'silent' })

  async function say (room: string): Promise<void> {
    const n = (lineCounts.get(room) ?? 0) + 1
    lineCounts.set(room, n)
    await server.app.websock.broadcast(linesOf(room), { room, n })
  }
  return { ...server, lineCounts, say }
}

/** What the subscriptions have observed. */
class Report {
  readonly violations: string[] = []
  readonly counts = { lines: 0, resets: 0, recoveries: 0, rejections: 0, revocations: 0 }
}

/** A subscription that checks each call of its callbacks. */
class Reader {
  readonly room: string
  readonly subscription: Subscription
  isActive = true
  /** The last line received. Undefined after a reset, until a line arrives. */
  last: number | undefined
  /** After a reset, the first line must not be later than this. */
  #latestStart: number | undefined
  readonly #report: Report

  /** Continues from `previous`, a reader of the same room that has left, if there is one. */
  constructor (client: Client<Contract>, room: string, report: Report, previous?: Reader) {
    this.room = room
    this.#report = report
    if (previous) {
      this.last = previous.last
      this.#latestStart = previous.#latestStart
    }
    this.subscription = joinRoom(createApi(client).open, { room }, {
      since: previous?.subscription.position,
      onJoin: ({ recovered, result }) => this.#joined(recovered, result),
      onMessage: (line) => this.#received(line),
      onError: ({ code }) => this.#ended(code)
    })
  }

  leave (): void {
    this.isActive = false
    this.subscription.leave()
  }

  #joined (recovered: boolean, lineCount: number): void {
    this.#check(this.isActive, 'onJoin after the end')
    if (recovered) {
      this.#check(this.#latestStart !== undefined, 'recovered without an earlier join')
      this.#report.counts.recoveries++
      return
    }
    if (this.#latestStart !== undefined) this.#report.counts.resets++
    this.last = undefined
    this.#latestStart = lineCount + 1
  }

  #received ({ room, n }: Line): void {
    const isNext = this.last === undefined ? n <= (this.#latestStart ?? 0) : n === this.last + 1
    this.#check(this.isActive, 'onMessage after the end')
    this.#check(room === this.room, `a line of room ${room}`)
    this.#check(isNext, `line ${n} after ${this.last ?? 'a reset'}`)
    this.last = n
    this.#report.counts.lines++
  }

  #ended (code: string): void {
    this.#check(this.isActive, 'onError after the end')
    this.isActive = false
    if (code === 'FST_WEBSOCK_UNSUBSCRIBED') this.#report.counts.revocations++
    else if (code === 'FORBIDDEN') this.#report.counts.rejections++
    else this.#check(false, `unexpected error ${code}`)
  }

  #check (condition: boolean, violation: string): void {
    if (!condition) this.#report.violations.push(`room ${this.room}: ${violation}`)
  }
}

/** A client whose connection the test can break. */
function connectUser (t: Test, url: string) {
  let socket: WebSocket | undefined
  class Breakable extends WebSocket {
    constructor (url: string | URL) {
      super(url)
      socket = this
    }
  }
  const client = connect<Contract>(url, {
    WebSocket: Breakable,
    firstWaitMs: 2,
    maxWaitMs: 4,
    giveUp: {},
    queue: { messagesPerSecond: Infinity }
  })
  const readers = new Set<Reader>()
  t.teardown(() => client.close())
  return {
    client,
    readers,
    activeReaders: () => [...readers].filter(({ isActive }) => isActive),
    disconnect: () => socket?.terminate()
  }
}

void t.test('delivers each line once and in order or resets, and leaks nothing', async (t) => {
  const random = randomFrom(FUZZ_SEED)
  // The server has its own generator, so that its timing does not change the steps.
  const { app, url, lineCounts, say } = await startRooms(t, randomFrom(FUZZ_SEED + 1))
  const users = Array.from({ length: CLIENTS }, () => connectUser(t, url('/')))
  const report = new Report()

  for (let step = 0; step < STEPS; step++) {
    const { client, readers, activeReaders, disconnect } = pick(random, users)
    const room = pick(random, ROOMS)
    const active = activeReaders()
    const reader = active[random(MAX_JOINS_PER_CLIENT)]
    const percent = random(100)

    if (percent < 25) {
      if (active.length < MAX_JOINS_PER_CLIENT) readers.add(new Reader(client, room, report))
    } else if (percent < 32) {
      reader?.leave()
    } else if (percent < 39) {
      reader?.leave()
      if (reader) readers.add(new Reader(client, reader.room, report, reader))
    } else if (percent < 41) {
      await app.websock.revoke(revocationsOf(room))
    } else if (percent < 44) {
      disconnect()
    } else if (percent < 48) {
      for (let burst = 0; burst <= KEPT_MESSAGES; burst++) await say(room)
    } else {
      await say(room)
    }
    for (let turns = random(4); turns > 0; turns--) await nextTurn()
  }

  const allActive = (): Reader[] => users.flatMap(({ activeReaders }) => activeReaders())
  for (const room of ROOMS) await say(room)
  await until(() => allActive().every(({ room, last }) => last === lineCounts.get(room)))
  t.strictSame(report.violations, [])
  for (const [what, count] of Object.entries(report.counts)) t.ok(count > 0, `${count} ${what}`)

  // The clients stay connected, so only their leaves can release what the server holds.
  await until(() => users.every(({ client }) => client.getSnapshot().status === 'open'))
  for (const reader of allActive()) reader.leave()
  await until(() => {
    const { subscriptions, kept } = app.websock.stats()
    const members = ROOMS.flatMap((room) => app.websock.presence(room))
    return subscriptions === 0 && kept?.followers === 0 && members.length === 0
  })
  t.strictSame(report.violations, [])
})
