// Random calls of all kinds on two nodes, with cancels, revocations, outages and disconnects.
// `FUZZ_SEED=7 FUZZ_RUNS=100 npx tap --timeout=0 FILE` tries the seeds 7 to 106.
import { setImmediate as turn } from 'node:timers/promises'
import type { Test } from 'tap'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { test, type FrozenClock } from '../helpers/frozen-clock.ts'
import { connectPeer, start } from '../helpers/procedures/server.ts'
import { FUZZ_SEED, pick, randomFrom, type Random } from '../helpers/random.ts'
import { turns, until } from '../helpers/until.ts'
import { accessTo, logOf, newsOf, RandomApp, type Plan, type Trace } from './random-app.ts'
import { CheckingPeer } from './random-peer.ts'

const RUNS = Number(process.env.FUZZ_RUNS ?? 1)
const STEPS = 800
const ROOMS = [0, 1]
const OPEN_PEERS = 4
const UNCONFIRMED = 'FST_WEBSOCK_UNCONFIRMED'

/** The `kind` on the wire, by procedure. */
const KINDS = {
  query: undefined,
  mutation: undefined,
  concurrentMutation: undefined,
  append: undefined,
  stream: 'stream',
  join: 'join',
  concurrentJoin: 'join',
  follow: 'join'
} as const

/** Low limits make calls wait and fail. The clock must not time out a step that the test holds. */
const OPTIONS = { maxConcurrentCalls: 2, maxTasks: 5, terminateTimeoutMs: 3_600_000 }

async function startNode (t: Test, app: RandomApp, network: MemoryNetwork) {
  const engine = network.createEngine()
  const node = await start(t, app.procedures, { websock: { engine }, options: OPTIONS })
  node.peer.client.close()
  return { ...node, engine }
}

class Run {
  readonly t: Test
  readonly clock: FrozenClock
  readonly random: Random
  readonly app = new RandomApp()
  readonly nodes: Array<Awaited<ReturnType<typeof startNode>>> = []
  readonly peers: CheckingPeer[] = []
  /** The calls that were revocable when a revocation was made that the broker has confirmed. */
  readonly revoked: Trace[] = []
  readonly #network = new MemoryNetwork({ log: true })
  #lastNumber = 0

  constructor (t: Test, clock: FrozenClock, random: Random) {
    this.t = t
    this.clock = clock
    this.random = random
  }

  get openPeers (): CheckingPeer[] { return this.peers.filter(({ isOpen }) => isOpen) }

  async start (): Promise<void> {
    while (this.nodes.length < 2) this.nodes.push(await startNode(this.t, this.app, this.#network))
    await this.reconnectBroker()
  }

  async step (): Promise<void> {
    const { clock, random } = this
    const node = pick(random, this.nodes)
    while (this.openPeers.length < OPEN_PEERS) {
      this.peers.push(new CheckingPeer(await connectPeer(this.t, node.server)))
    }
    const peer = pick(random, this.openPeers)
    const room = pick(random, ROOMS)
    const message = { node: this.nodes.indexOf(node), number: ++this.#lastNumber }
    const { websock } = node
    const actions: Array<[weight: number, act: () => unknown]> = [
      [50, () => this.#call(peer, room)],
      [60, () => this.app.waiting.splice(random(this.app.waiting.length), 1)[0]?.()],
      [16, () => peer.peer.leave(pick(random, [0, ...peer.calls.keys()].slice(-6)))],
      [10, () => peer.acknowledgeAll()],
      [20, () => websock.broadcast(newsOf(room), message)],
      [6, () => { void websock.broadcast(logOf(room), message) }],
      [4, () => this.#revoke(websock, room)],
      [2, () => { void websock.endJoins(newsOf(room)) }],
      [2, () => { void websock.endJoins(logOf(room)) }],
      [1, () => this.#network.goDown(node.engine)],
      [1, () => this.#network.goDown()],
      [8, () => this.#network.goUp()],
      [1, () => peer.peer.client.close()],
      [1, () => peer.peer.client.socket.terminate()],
      [2, () => clock.advance(pick(random, [100, 2_000, 6_000]))]
    ]
    await pick(random, actions.flatMap(([weight, act]) => Array<typeof act>(weight).fill(act)))()
    for (let count = random(4); count > 0; count--) await turn()
  }

  #call (peer: CheckingPeer, room: number): void {
    const { random } = this
    const plan: Plan = {
      id: this.#lastNumber,
      room,
      waitsInMiddleware: random(5) === 0,
      waitsInHandler: random(3) === 0,
      waitsInCleanup: random(8) === 0,
      outcome: pick(random, ['result', 'result', 'result', 'result', 'rejection', 'end'] as const)
    }
    const [path, kind] = pick(random, Object.entries(KINDS))
    peer.call(path, kind, plan)
  }

  #revoke (websock: this['nodes'][number]['websock'], room: number): void {
    const traces = [...this.app.traces.values()]
      .filter((trace) => trace.room === room && trace.isRevocable)
    websock.revoke(accessTo(room)).then(
      () => this.revoked.push(...traces),
      ({ code }) => { if (code !== UNCONFIRMED) this.app.violations.push(code) }
    )
  }

  async reconnectBroker (): Promise<void> {
    this.#network.goUp()
    await this.clock.runUntil(() => this.nodes.every(({ websock }) => websock.ready()))
  }

  /** Resumes all that waits, until the condition is true. */
  async resumeUntil (condition: () => boolean): Promise<void> {
    await until(async () => {
      for (const resume of this.app.waiting.splice(0)) resume()
      for (const peer of this.openPeers) peer.acknowledgeAll()
      await turns()
      return this.app.waiting.length === 0 && condition()
    }, String(condition))
  }
}

for (let seed = FUZZ_SEED; seed < FUZZ_SEED + RUNS; seed++) {
  test(`each call gets one reply and leaves nothing behind: seed ${seed}`, async (t, clock) => {
    const run = new Run(t, clock, randomFrom(seed))
    const { app, nodes, peers } = run
    t.teardown(() => run.resumeUntil(() => true))
    await run.start()
    for (let step = 0; step < STEPS; step++) await run.step()

    await run.reconnectBroker()
    await run.resumeUntil(() => run.openPeers.every(({ unanswered }) => unanswered.length === 0))
    const survivors = run.revoked.filter(({ signal, isOver }) => !signal.aborted && !isOver)
    t.strictSame(survivors, [], 'no call outlives its revocation')

    // The connections stay open, because closing them would also release what has leaked.
    for (const { peer, calls } of run.openPeers) for (const ref of calls.keys()) peer.leave(ref)
    const cleanups = () => [...app.traces.values()].flatMap((trace) => trace.cleanups)
    await run.resumeUntil(() => cleanups().every(({ runs }) => runs > 0))
    await clock.advance(3_000)

    t.strictSame(cleanups().filter(({ runs }) => runs !== 1), [], 'each cleanup has run once')
    t.strictSame([app, ...peers].flatMap(({ violations }) => violations), [])
    for (const { websock, logs } of nodes) {
      const { topics, subscriptions, kept } = websock.stats()
      const entries = ROOMS.flatMap((room) => websock.presence(`online ${room}`))
      t.strictSame([topics, subscriptions, kept.followers, entries], [0, 0, 0, []])
      const failures = logs.filter(({ callback, err }) => callback && err?.code !== UNCONFIRMED)
      t.strictSame(failures, [], 'nothing has failed, except appends during an outage')
    }
    const statuses = [...new Set(peers.flatMap((peer) => [...peer.statuses]))].sort()
    t.ok(statuses.includes(200), `${app.traces.size} calls have run; statuses: ${statuses}`)
  })
}
