import { setTimeout as later } from 'node:timers/promises'
import { WebSocket } from 'ws'
import { FUZZ_SEED, randomFrom } from '../../helpers/random.ts'
import type { Teardown } from '../../helpers/server.ts'
import type { ServerProcess } from '../../helpers/server-process.ts'
import { until } from '../../helpers/until.ts'
import { FaultyNodes, type FaultyBroker } from '../faulty-brokers.ts'

const TOPICS = 10
/** How often cluster-node.js publishes to each topic. */
const PUBLISH_INTERVAL_MS = 100
/** Within this margin of a fault, it is unknown whether a publication came before or after it. */
const MARGIN_MS = 300
/** The library guarantees to detect an unresponsive broker within this time. */
const NOTICED_MS = 10_000

/** A received publication. `from` is the process id of the publishing node. */
interface Publication { readonly from: number, readonly n: number, readonly at: number }
interface Period { readonly from: number, readonly to: number }

class Session {
  readonly node: ServerProcess
  readonly topic: number
  readonly name: string
  readonly socket: WebSocket
  readonly received: Publication[] = []
  readonly gaps: Period[] = []
  isReady = false
  /** From this time on, the session must receive every publication. */
  readyAt = Infinity
  closedAt = Infinity

  constructor (node: ServerProcess, topic: number, name: string) {
    this.node = node
    this.topic = topic
    this.name = name
    const url = `ws://127.0.0.1:${node.port}/${topic}?name=${name}`
    this.socket = new WebSocket(url, { perMessageDeflate: false })
    this.socket.on('error', () => {}).on('close', () => { this.closedAt = Date.now() })
    this.socket.on('message', (data: Buffer) => {
      const [word, since] = data.toString().split(' ')
      if (word === 'ready') this.isReady = true
      else if (word === 'gap') this.gaps.push({ from: Number(since), to: Date.now() })
      else this.received.push(JSON.parse(data.toString()) as Publication)
    })
  }

  get open (): boolean { return this.isReady && this.closedAt === Infinity }

  /** Whether a publication that `node` made after `time` has arrived. */
  hasPublicationAfter (time: number, node: ServerProcess): boolean {
    const latest = this.received.findLast(({ from }) => from === node.child.pid)
    return latest !== undefined && latest.at > time
  }
}

/** Nodes that publish continuously to their clients while tests inject node and broker faults. */
export class FaultyCluster extends FaultyNodes {
  readonly clients: number
  readonly sessions: Session[] = []
  /** The fault-free periods. */
  readonly windows: Period[] = []
  /**
   * The nodes that were killed or stopped, by process id. `at` is the end of the node's last
   * fault-free window, and `lost` is the number of publications that it counted as lost.
   */
  readonly ends = new Map<number, { readonly at: number, readonly lost: number }>()
  readonly #random = randomFrom(FUZZ_SEED)
  #openedAt = 0

  constructor (t: Teardown, broker: FaultyBroker, clients: number) {
    super(t, broker, 'cluster-node.js')
    this.clients = clients
    t.teardown(() => { for (const { socket } of this.sessions) socket.terminate() })
  }

  override async open (count: number): Promise<void> {
    await super.open(count)
    await this.#settle()
  }

  /**
   * Injects the fault `happen` between two fault-free windows. Each session that `losesSome`
   * selects must be notified of a gap.
   */
  async disturb (
    happen: () => unknown, losesSome: (session: Session) => boolean = () => false
  ): Promise<void> {
    await this.#closeWindow()
    // A publication has just arrived. Without this delay, the fault would rarely interrupt one.
    await later(this.#random(PUBLISH_INTERVAL_MS))
    const before = this.#open.filter(losesSome).map(({ gaps }) => [gaps, gaps.length] as const)
    await happen()
    await until(() => before.every(([gaps, count]) => gaps.length > count), 'a gap for each client')
    await this.#settle()
  }

  /** Replaces a node. Call it inside `disturb`. With `isStopped`, the old node closes its app. */
  override async kill (index: number, isStopped = false): Promise<void> {
    const node = this.nodes[index] as ServerProcess
    await this.#noteEnd(node)
    if (isStopped) await node.ask('stop')
    await super.kill(index)
  }

  pause (index: number, meanwhile: () => Promise<unknown>): Promise<void> {
    return this.disturb(async () => {
      const { child } = this.nodes[index] as ServerProcess
      child.kill('SIGSTOP')
      await meanwhile()
      child.kill('SIGCONT')
    })
  }

  /**
   * Partitions a node from the broker. The node must detect that, and presence must stay correct.
   */
  async cutOff (index: number, ms: number): Promise<void> {
    const node = this.nodes[index] as ServerProcess
    await this.disturb(async () => {
      const from = Date.now()
      this.paths[index]?.blackHole()
      await until(async () => !(await node.ask<boolean>('is ready')), 'the node has noticed')
      const noticedMs = Date.now() - from
      if (noticedMs > NOTICED_MS) throw new Error(`noticed after ${noticedMs} ms`)
      const others = this.#open.filter((session) => session.node !== node)
      // The partitioned node cannot know who has left on other nodes.
      for (const each of this.nodes) {
        await this.#untilPresent(each, each === node ? this.#open : others)
      }
      await later(Math.max(0, from + ms - Date.now()))
      this.paths[index]?.heal()
    }, (session) => session.node === node)
  }

  /** Waits until each node's presence lists exactly the open sessions. Resolves with the time. */
  async presenceIsRight (): Promise<number> {
    const from = Date.now()
    for (const node of this.nodes) await this.#untilPresent(node, this.#open)
    return Date.now() - from
  }

  async stop (): Promise<void> {
    await this.#closeWindow()
    await Promise.all(this.nodes.map(async (node) => {
      await this.#noteEnd(node)
      await node.ask('stop')
      const code = await node.exited
      if (code !== 0) throw new Error(`a stopped node exited with ${code ?? node.child.signalCode}`)
    }))
    await until(() => this.#open.length === 0, 'all clients are closed')
  }

  get #open (): Session[] { return this.sessions.filter(({ open }) => open) }

  /** Reconnects the clients that lost their node, then starts the next fault-free window. */
  async #settle (): Promise<void> {
    const here = this.sessions.filter(({ closedAt }) => closedAt === Infinity)
    const names = new Set(here.map(({ name }) => name))
    const count = this.nodes.length
    for (let n = 0; n < this.clients; n++) {
      if (names.has(`c${n}`)) continue
      const node = this.nodes[n % count] as ServerProcess
      this.sessions.push(new Session(node, Math.floor(n / count) % TOPICS, `c${n}`))
    }
    await until(() => this.#open.length === this.clients, 'all clients are connected')
    await this.untilReady()
    this.#openedAt = Date.now() + MARGIN_MS
    for (const session of this.#open) session.readyAt = Math.min(session.readyAt, this.#openedAt)
  }

  async #untilPresent (node: ServerProcess, sessions: readonly Session[]): Promise<void> {
    const expected = sessions.map(({ name }) => name).sort().join()
    await until(async () => (await node.ask<string[]>('presence')).join() === expected,
      'presence is right')
  }

  async #noteEnd (node: ServerProcess): Promise<void> {
    const lost = await node.ask<number>('lost')
    const lastWindow = this.windows.at(-1) as Period
    this.ends.set(node.child.pid ?? 0, { at: lastWindow.to, lost })
  }

  /**
   * Ends the fault-free window, and waits until none of its publications is still in transit. The
   * proxies to the broker run in this process, so a stall here can delay them for any time.
   */
  async #closeWindow (): Promise<void> {
    const to = Date.now()
    this.windows.push({ from: this.#openedAt, to })
    const isUpToDate = (session: Session): boolean =>
      this.nodes.every((node) => session.hasPublicationAfter(to, node))
    await until(() => this.#open.every(isUpToDate), 'each client has a newer publication')
  }
}

/** Computes delivery statistics. A publication counts once per session that should receive it. */
export function judge ({ sessions, windows, ends }: FaultyCluster) {
  const verdict = {
    received: 0,
    twice: 0,
    /** Publications in fault-free windows, and those of them that did not arrive. */
    expected: 0,
    missing: 0,
    /** Arrived after a later one. Near a fault it counts as `late`, because brokers buffer. */
    outOfOrder: 0,
    late: 0,
    /** Publications missed near a fault, and those of them for which no loss was reported. */
    lost: 0,
    unreported: 0
  }
  const windowOf = (at: number): Period | undefined =>
    windows.find(({ from, to }) => at >= from && at <= to)
  const endOf = (pid = 0): number => ends.get(pid)?.at ?? Infinity
  const blamed = new Map<number, Set<string>>()
  for (let topic = 0; topic < TOPICS; topic++) {
    const readers = sessions.filter((session) => session.topic === topic)
    const published = readPublished(readers)
    for (const { node, received, gaps, readyAt, closedAt } of readers) {
      const last = new Map<number, number>()
      const seen = new Set<string>()
      for (const { from, n, at } of received) {
        const before = last.get(from) ?? 0
        if (seen.has(`${from} ${n}`)) verdict.twice++
        else if (n < before) verdict[windowOf(at) === undefined ? 'late' : 'outOfOrder']++
        seen.add(`${from} ${n}`)
        last.set(from, Math.max(n, before))
      }
      verdict.received += received.length
      const expectedUntil = Math.min(closedAt - MARGIN_MS, endOf(node.child.pid))
      for (const { from, n, at } of published) {
        if (at < readyAt || at > expectedUntil) continue
        const isMissing = !seen.has(`${from} ${n}`)
        const isReported = isMissing &&
          gaps.some((gap) => at >= gap.from - MARGIN_MS && at <= gap.to)
        const window = windowOf(at)
        // Skip sessions that were notified of a gap. An overloaded machine can cause one even
        // without a fault.
        if (window && !isReported && readyAt <= window.from && closedAt >= window.to) {
          verdict.expected++
          if (isMissing) verdict.missing++
        } else if (isMissing) {
          verdict.lost++
          // A node that was killed right afterwards may never have sent it.
          if (isReported || at > endOf(from)) continue
          blamed.set(from, (blamed.get(from) ?? new Set()).add(`${topic} ${n}`))
        }
      }
    }
  }
  for (const [pid, { size }] of blamed) {
    verdict.unreported += Math.max(0, size - (ends.get(pid)?.lost ?? 0))
  }
  return verdict
}

/** Lists the publications that any session received, and fills in missing sequence numbers. */
function readPublished (readers: readonly Session[]): Publication[] {
  const nodes = new Map<number, Map<number, number>>()
  for (const { from, n, at } of readers.flatMap(({ received }) => received)) {
    nodes.set(from, (nodes.get(from) ?? new Map<number, number>()).set(n, at))
  }
  return [...nodes].flatMap(([from, times]) => {
    const first = Math.min(...times.keys())
    let at = 0
    return Array.from({ length: Math.max(...times.keys()) - first + 1 }, (_, i) => {
      // A publication that no session received was published after the previous one.
      at = times.get(first + i) ?? at
      return { from, n: first + i, at }
    })
  })
}
