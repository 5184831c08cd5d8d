import { setTimeout as later } from 'node:timers/promises'
import t from 'tap'
import { WebSocket } from 'ws'
import { connect, type Client } from '../../src/client/index.ts'
import { skipWithout } from '../helpers/browser.ts'
import { FAULTY_BROKERS, FaultyNodes, startSqlite } from '../helpers/faulty-brokers.ts'
import { FUZZ_SEED, pick, randomFrom, tryAll, type Random } from '../helpers/random.ts'
import type { ServerProcess } from '../helpers/server-process.ts'
import { skipWithoutSqlite } from '../helpers/sqlite.ts'
import { until } from '../helpers/until.ts'

// CLUSTER_SECONDS=600 makes a longer run, also over sentinels and clusters. FUZZ_SEED repeats one.
const SECONDS = Number(process.env['CLUSTER_SECONDS'] ?? 0)
const NODES = 3
const CLIENTS = 30
const TOPICS = 5
const SAY_MS = 200
const CUT_MS = 3_000
const PAUSE_MS = 5_000
const PERIOD_MS = 1_000
/** An outage lasts at most so long: then each client has been told. */
const TOLD_MS = 30_000

interface Line { nick: string, n: number, position: string }
type Message = Line | { joined: boolean, position: string } | { ref: string, at: string }
/** What a client got without being told that something is missing: the first entry is its start. */
interface Run { readonly entries: Array<{ id: string, at: number }>, toldAt: number }
/** For each topic the ids that anybody had, with the processes that had them. */
type Seen = ReadonlyArray<Map<string, Set<number>>>

/** Somebody who says numbers, is cut in all ways, and always comes back. */
class Speaker {
  readonly answered: number[] = []
  /** The numbers whose fate is not known, as somebody is told. */
  readonly failed: number[] = []
  readonly runs: Run[] = []
  /** How often it came back and had missed nothing, and how often its `init` failed. */
  readonly counts = { recovered: 0, refused: 0 }
  #socket: WebSocket | undefined
  #pid = 0
  readonly #client: Client<{ send: { n: number, ref?: string }, receive: Message }>

  constructor (
    readonly nick: string, readonly topic: number, nodes: readonly ServerProcess[],
    readonly random: Random, readonly seen: Seen
  ) {
    const keep = (socket: WebSocket): void => {
      this.#socket = socket.on('close', (code) => { if (code === 1011) this.counts.refused++ })
    }
    this.#client = connect(({ position = '' }) => {
      const { port, child } = pick(random, nodes)
      this.#pid = child.pid ?? 0
      return `ws://127.0.0.1:${port}/${topic}?nick=${nick}&since=${position}`
    }, {
      firstWaitMs: 20,
      maxWaitMs: 500,
      onMessage: (message) => this.#hear(message),
      WebSocket: class extends WebSocket {
        constructor (url: string | URL) {
          super(url, { perMessageDeflate: false, handshakeTimeout: 5_000 })
          keep(this)
        }
      } as never
    })
  }

  get newest (): string | undefined { return this.runs.at(-1)?.entries.at(-1)?.id }

  async sayUntil (isOver: () => boolean): Promise<void> {
    const said: Array<Promise<unknown>> = []
    while (!isOver()) {
      const n = said.length + 1
      said.push(this.#client.request({ n }, { retry: true })
        .then(() => this.answered.push(n), () => this.failed.push(n)))
      await later(this.random(2 * SAY_MS))
    }
    await Promise.all(said)
  }

  /** A message that is sent into a dead connection is `sent`, too. */
  cut (): void {
    const socket = this.#socket
    if (socket === undefined) return
    const afterPause = (end: () => void) => () => {
      socket.pause()
      setTimeout(end, this.random(1_000))
    }
    pick(this.random, [
      () => socket.close(),
      () => socket.terminate(),
      afterPause(() => socket.resume()),
      () => { socket.send = () => {}; afterPause(() => socket.terminate())() }
    ])()
  }

  stop (): void { this.#client.close() }

  #hear (message: Message): void {
    const entry = { id: idOf('at' in message ? message.at : message.position), at: Date.now() }
    const nodes = this.seen[this.topic]?.get(entry.id) ?? new Set()
    if (!('joined' in message)) this.seen[this.topic]?.set(entry.id, nodes.add(this.#pid))
    if ('n' in message) this.runs.at(-1)?.entries.push(entry)
    else if ('joined' in message && message.joined) this.counts.recovered++
    else if ('joined' in message) {
      const last = this.runs.at(-1)
      if (last !== undefined) last.toldAt = entry.at
      this.runs.push({ entries: [entry], toldAt: Infinity })
    }
  }
}

const idOf = (position: string): string => position.slice(position.indexOf('.') + 1)

/** Compares ids by the time of Redis, with which they begin. */
function compare (one: string, other: string): number {
  return Number.parseInt(one, 10) - Number.parseInt(other, 10) || 0
}

/** Counts what clients got in another order than that of the log, and missed without a word. */
function judge (speakers: readonly Speaker[], seen: Seen, diedAt: ReadonlyMap<number, number>) {
  const verdict = {
    received: 0, told: 0, recovered: 0, refused: 0, disordered: 0, missing: 0, seenByDeadOnly: 0
  }
  const orders = seen.map((ids) => [...ids.keys()].sort(compare))
  const indexes = orders.map((order) => new Map(order.map((id, index) => [id, index])))
  for (const { topic, runs, counts } of speakers) {
    verdict.told += runs.length - 1
    verdict.recovered += counts.recovered
    verdict.refused += counts.refused
    for (const { entries, toldAt } of runs) {
      for (const [n, { id, at }] of entries.entries()) {
        const before = entries[n - 1]
        if (before === undefined) continue
        verdict.received++
        if (compare(before.id, id) >= 0) verdict.disordered++
        if (toldAt < at + TOLD_MS) continue
        let index = indexes[topic]?.get(id) ?? 0
        while (compare(orders[topic]?.[--index] ?? '', before.id) > 0) {
          const nodes = [...seen[topic]?.get(orders[topic]?.[index] ?? '') ?? []]
          const areDead = nodes.every((pid) => (diedAt.get(pid) ?? Infinity) < at)
          verdict[areDead ? 'seenByDeadOnly' : 'missing']++
        }
      }
    }
  }
  return verdict
}

/** The numbers of each speaker that the log has. */
async function readLog (node: ServerProcess, topic: number): Promise<Map<string, number[]>> {
  const url = `ws://127.0.0.1:${node.port}/${topic}?last=60000&nick=end`
  const socket = new WebSocket(url, { perMessageDeflate: false })
  const numbers = new Map<string, number[]>()
  socket.on('open', () => socket.send('{"n":1,"ref":"end"}'))
  socket.on('message', (data: Buffer) => {
    const { nick, n } = JSON.parse(data.toString()) as Line
    if (n === undefined) return
    if (!numbers.has(nick)) numbers.set(nick, [])
    numbers.get(nick)?.push(n)
  })
  await until(() => numbers.has('end'), 'the whole log')
  socket.terminate()
  return numbers
}

const BROKERS = { ...FAULTY_BROKERS, sqlite: { program: '', start: startSqlite } }

for (const [name, { program, start }] of Object.entries(BROKERS)) {
  const losesAll = ['redis', 'sqlite'].includes(name)
  for (const keepsAll of [true, false]) {
    if (name === 'nats' || (keepsAll ? name !== 'redis' : SECONDS === 0 && !losesAll)) continue
    const promise = keepsAll
      ? 'what is said is there once and in order'
      : 'where messages are lost, each client has all in order, or is told'
    void t.test(`over ${name}, ${promise}`, {
      skip: program === '' ? skipWithoutSqlite : skipWithout(program),
      timeout: 2 * SECONDS * 1000 + 240_000
    }, async (t) => {
      const broker = await start(t)
      const random = randomFrom(FUZZ_SEED)
      const cluster = new FaultyNodes(t, broker, 'kept-node.js', { KEEPS_ALL: `${keepsAll}` })
      await cluster.open(NODES)
      const seen = Array.from({ length: TOPICS }, () => new Map<string, Set<number>>())
      const speakers = Array.from({ length: CLIENTS }, (_, n) =>
        new Speaker(`${n}`, n % TOPICS, cluster.nodes, random, seen))
      t.teardown(() => { for (const speaker of speakers) speaker.stop() })
      const cuts = setInterval(() => pick(random, speakers).cut(), CUT_MS / CLIENTS)
      t.teardown(() => clearInterval(cuts))
      const { restore, swapRoles, moveSlots } = broker
      const faults: Record<string, () => Promise<unknown>> = {
        'a node is killed': () => cluster.kill(random(NODES)),
        'a node stands still': async () => {
          const { child } = pick(random, cluster.nodes)
          child.kill('SIGSTOP')
          await later(random(2 * PAUSE_MS))
          child.kill('SIGCONT')
        },
        'a node is cut off': async () => {
          const path = pick(random, cluster.paths)
          path.blackHole()
          await later(random(2 * PAUSE_MS))
          path.heal()
        },
        'the broker is paused': () => broker.pause(random(PAUSE_MS)),
        ...!keepsAll && {
          'the broker loses its data': () => broker.restart(),
          ...moveSlots && { 'slots move': moveSlots },
          ...restore && { 'the broker gets a copy': () => restore(random(PAUSE_MS)) },
          ...swapRoles && { 'roles are swapped': () => swapRoles(random(PAUSE_MS)) }
        }
      }
      let isOver = false
      t.teardown(() => { isOver = true })
      const said = Promise.all(speakers.map((speaker) => speaker.sayUntil(() => isOver)))
      const seconds = SECONDS === 0 && keepsAll ? 20 : SECONDS
      await tryAll(random, Object.values(faults), seconds, async (happen) => {
        await later(random(2 * PERIOD_MS))
        await happen()
        await cluster.untilReady()
      })
      await later(PERIOD_MS)
      isOver = true
      await said
      clearInterval(cuts)
      await until(() => speakers.every(({ topic, newest = '' }) =>
        [...seen[topic]?.keys() ?? []].every((id) => compare(id, newest) <= 0)),
      'all clients have the newest message')
      const verdict = judge(speakers, seen, cluster.diedAt)
      t.comment(`seed ${FUZZ_SEED}: ${JSON.stringify(verdict)}`)
      t.match(verdict, { disordered: 0, missing: 0, refused: 0 })
      t.ok(verdict.recovered > CLIENTS && verdict.received > 10 * CLIENTS)
      // Sentinels and clusters have a replica, which has the messages.
      if (!keepsAll) return t.ok(!losesAll || verdict.told > 0)
      const logs: Array<Map<string, number[]>> = []
      for (const topic of seen.keys()) {
        logs.push(await readLog(cluster.nodes[0] as ServerProcess, topic))
      }
      for (const { nick, topic, answered, failed } of speakers) {
        const numbers = logs[topic]?.get(nick) ?? []
        const wanted = [...answered, ...numbers.filter((n) => failed.includes(n))]
        t.strictSame(numbers, wanted.sort((a, b) => a - b), `the log has all of ${nick}`)
      }
    })
  }
}
