import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import { WebSocket } from 'ws'
import { connect, type Client } from '../../../src/client/index.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { FUZZ_SEED, pick, randomFrom, tryAll, type Random } from '../../helpers/random.ts'
import type { ServerProcess } from '../../helpers/server-process.ts'
import { until } from '../../helpers/until.ts'
import { FAULTY_BROKERS, FaultyNodes, startSqlite } from '../faulty-brokers.ts'

// CLUSTER_SECONDS=600 makes a longer run, which includes Sentinel and Cluster. FUZZ_SEED repeats a
// run.
const SECONDS = Number(process.env['CLUSTER_SECONDS'] ?? 0)
const NODES = 3
const CLIENTS = 30
const TOPICS = 5
const SEND_INTERVAL_MS = 200
const DISCONNECT_MS = 3_000
const PAUSE_MS = 5_000
const PERIOD_MS = 1_000
/** The longest outage. Within this time, a client with a gap must have been notified. */
const NOTIFY_WITHIN_MS = 30_000

interface Line { nick: string, n: number, position: string }
type Message = Line | { joined: boolean, position: string } | { ref: string, at: string }
/** What a client received between two `recovered: false`. The first entry is its start position. */
interface Run { readonly entries: Array<{ id: string, at: number }>, notifiedAt: number }
/** For each topic, the ids that any client received, with the processes that delivered them. */
type Seen = ReadonlyArray<Map<string, Set<number>>>

/** A client that sends numbers with retries, is disconnected in many ways, and reconnects. */
class Sender {
  readonly nick: string
  readonly topic: number
  readonly random: Random
  readonly seen: Seen
  readonly acknowledged: number[] = []
  /** The numbers whose requests were rejected, so that their outcome is unknown. */
  readonly failed: number[] = []
  readonly runs: Run[] = []
  /** How often it was recovered, and how often its `init` failed. */
  readonly counts = { recovered: 0, failedInits: 0 }
  #socket: WebSocket | undefined
  #pid = 0
  readonly #client: Client<{ send: { n: number, ref?: string }, receive: Message }>

  constructor (
    nick: string, topic: number, nodes: readonly ServerProcess[], random: Random, seen: Seen
  ) {
    this.nick = nick
    this.topic = topic
    this.random = random
    this.seen = seen
    const keep = (socket: WebSocket): void => {
      this.#socket = socket.on('close', (code) => { if (code === 1011) this.counts.failedInits++ })
    }
    this.#client = connect(({ position = '' }) => {
      const { port, child } = pick(random, nodes)
      this.#pid = child.pid ?? 0
      return `ws://127.0.0.1:${port}/${topic}?nick=${nick}&since=${position}`
    }, {
      firstWaitMs: 20,
      maxWaitMs: 500,
      onMessage: (message) => this.#onMessage(message),
      WebSocket: class extends WebSocket {
        constructor (url: string | URL) {
          super(url, { perMessageDeflate: false, handshakeTimeout: 5_000 })
          keep(this)
        }
      } as never
    })
  }

  get newest (): string | undefined { return this.runs.at(-1)?.entries.at(-1)?.id }

  async sendUntil (isOver: () => boolean): Promise<void> {
    const requests: Array<Promise<unknown>> = []
    while (!isOver()) {
      const n = requests.length + 1
      requests.push(this.#client.request({ n }, { retry: true })
        .then(() => this.acknowledged.push(n), () => this.failed.push(n)))
      await delay(this.random(2 * SEND_INTERVAL_MS))
    }
    await Promise.all(requests)
  }

  /** The last variant swallows messages first, as a dead connection does. */
  disconnect (): void {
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

  #onMessage (message: Message): void {
    const entry = { id: idOf('at' in message ? message.at : message.position), at: Date.now() }
    const nodes = this.seen[this.topic]?.get(entry.id) ?? new Set()
    if (!('joined' in message)) this.seen[this.topic]?.set(entry.id, nodes.add(this.#pid))
    if ('n' in message) this.runs.at(-1)?.entries.push(entry)
    else if ('joined' in message && message.joined) this.counts.recovered++
    else if ('joined' in message) {
      const last = this.runs.at(-1)
      if (last !== undefined) last.notifiedAt = entry.at
      this.runs.push({ entries: [entry], notifiedAt: Infinity })
    }
  }
}

const idOf = (position: string): string => position.slice(position.indexOf('.') + 1)

/** Compares ids by the timestamp that they start with. */
function compare (one: string, other: string): number {
  return Number.parseInt(one, 10) - Number.parseInt(other, 10) || 0
}

/** Counts messages that clients received out of order, or missed without being notified. */
function judge (senders: readonly Sender[], seen: Seen, diedAt: ReadonlyMap<number, number>) {
  const verdict = {
    received: 0,
    notified: 0,
    recovered: 0,
    failedInits: 0,
    disordered: 0,
    missing: 0,
    seenByDeadOnly: 0
  }
  const orders = seen.map((ids) => [...ids.keys()].sort(compare))
  const indexes = orders.map((order) => new Map(order.map((id, index) => [id, index])))
  for (const { topic, runs, counts } of senders) {
    verdict.notified += runs.length - 1
    verdict.recovered += counts.recovered
    verdict.failedInits += counts.failedInits
    for (const { entries, notifiedAt } of runs) {
      for (const [n, { id, at }] of entries.entries()) {
        const before = entries[n - 1]
        if (before === undefined) continue
        verdict.received++
        if (compare(before.id, id) >= 0) verdict.disordered++
        if (notifiedAt < at + NOTIFY_WITHIN_MS) continue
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

/** Returns the stored numbers of each sender. */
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
    const guarantee = keepsAll
      ? 'every acknowledged message is stored once and in order'
      : 'each client receives all messages in order, or is notified of a gap'
    void t.test(`over ${name}, ${guarantee}`, {
      skip: program !== '' && skipWithout(program),
      timeout: 2 * SECONDS * 1000 + 240_000
    }, async (t) => {
      const broker = await start(t)
      const random = randomFrom(FUZZ_SEED)
      const cluster = new FaultyNodes(t, broker, 'kept-node.js', { KEEPS_ALL: `${keepsAll}` })
      await cluster.open(NODES)
      const seen = Array.from({ length: TOPICS }, () => new Map<string, Set<number>>())
      const senders = Array.from({ length: CLIENTS }, (_, n) =>
        new Sender(`${n}`, n % TOPICS, cluster.nodes, random, seen))
      t.teardown(() => { for (const sender of senders) sender.stop() })
      const disconnectOne = (): void => pick(random, senders).disconnect()
      const disconnects = setInterval(disconnectOne, DISCONNECT_MS / CLIENTS)
      t.teardown(() => clearInterval(disconnects))
      const { restore, swapRoles, moveSlots } = broker
      const faults: Record<string, () => Promise<unknown>> = {
        'a node is killed': () => cluster.kill(random(NODES)),
        'a node freezes': async () => {
          const { child } = pick(random, cluster.nodes)
          child.kill('SIGSTOP')
          await delay(random(2 * PAUSE_MS))
          child.kill('SIGCONT')
        },
        'a node is cut off': async () => {
          const path = pick(random, cluster.paths)
          path.blackHole()
          await delay(random(2 * PAUSE_MS))
          path.heal()
        },
        'the broker is paused': () => broker.pause(random(PAUSE_MS)),
        ...!keepsAll && {
          'the broker loses its data': () => broker.restart(),
          ...moveSlots && { 'slots move': moveSlots },
          ...restore && { 'the broker restores a snapshot': () => restore(random(PAUSE_MS)) },
          ...swapRoles && { 'roles are swapped': () => swapRoles(random(PAUSE_MS)) }
        }
      }
      let isOver = false
      t.teardown(() => { isOver = true })
      const requests = Promise.all(senders.map((sender) => sender.sendUntil(() => isOver)))
      const seconds = SECONDS === 0 && keepsAll ? 20 : SECONDS
      await tryAll(random, Object.values(faults), seconds, async (happen) => {
        await delay(random(2 * PERIOD_MS))
        await happen()
        await cluster.untilReady()
      })
      await delay(PERIOD_MS)
      isOver = true
      await requests
      clearInterval(disconnects)
      await until(() => senders.every(({ topic, newest = '' }) =>
        [...seen[topic]?.keys() ?? []].every((id) => compare(id, newest) <= 0)),
      'all clients have the newest message')
      const verdict = judge(senders, seen, cluster.diedAt)
      t.comment(`seed ${FUZZ_SEED}: ${JSON.stringify(verdict)}`)
      t.match(verdict, { disordered: 0, missing: 0, failedInits: 0 })
      t.ok(verdict.recovered > CLIENTS && verdict.received > 10 * CLIENTS)
      // Sentinels and clusters have a replica, which has the messages.
      if (!keepsAll) return t.ok(!losesAll || verdict.notified > 0)
      const logs: Array<Map<string, number[]>> = []
      for (const topic of seen.keys()) {
        logs.push(await readLog(cluster.nodes[0] as ServerProcess, topic))
      }
      for (const { nick, topic, acknowledged, failed } of senders) {
        const numbers = logs[topic]?.get(nick) ?? []
        const wanted = [...acknowledged, ...numbers.filter((n) => failed.includes(n))]
        t.strictSame(numbers, wanted.sort((a, b) => a - b), `the log has all of ${nick}`)
      }
    })
  }
}
