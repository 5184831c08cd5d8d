import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as later } from 'node:timers/promises'
import t from 'tap'
import WebSocket from 'ws'
import { connect, createApi, joinRoom } from '../../../src/client/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import { createFolder, startRedis } from '../../helpers/brokers.ts'
import { startPostgres } from '../../helpers/brokers/postgres.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { FUZZ_SEED, pick, randomFrom, tryAll, type Random } from '../../helpers/random.ts'
import type { Teardown } from '../../helpers/server.ts'
import { untilAnswered } from '../../helpers/until.ts'
import { FaultyNodes, type FaultyBroker } from '../faulty-brokers.ts'

// Clients keep views of boards through joins of plain topics, while cards are added on all nodes.
// CLUSTER_SECONDS=120 makes a longer run. FUZZ_SEED repeats a run.
const SECONDS = Number(process.env['CLUSTER_SECONDS'] ?? 0)
const NODES = 3
const BOARDS = countUp(5).map((n) => `board-${n}`)
const VIEWS = 30
const WRITE_INTERVAL_MS = 30
/** Covers the quiet second, a postponed announcement, and the backoff of a client. */
const SETTLE_MS = 30_000

type Start = (t: Teardown) => Promise<Pick<FaultyBroker, 'name' | 'ports' | 'restart'>>

const BROKERS: Readonly<Record<string, Start>> = {
  async 'redis-server' (t) {
    const redis = await startRedis(t)
    return { name: 'redis', ports: [redis.port], restart: () => redis.restart() }
  },
  async postgres (t) {
    const postgres = await startPostgres(t)
    const restart = (): Promise<void> => postgres.crash().then(() => postgres.start())
    return { name: 'postgres', ports: [postgres.port], restart }
  }
}

interface View { readonly board: string, cards: Set<string>, joins: number }

/** The clients of a cluster, and the store that their views must equal. */
class Boards {
  readonly t: Teardown
  readonly cluster: FaultyNodes
  readonly store: string
  readonly random: Random
  readonly views: View[] = []
  added = 0

  constructor (t: Teardown, cluster: FaultyNodes, store: string, random: Random) {
    this.t = t
    this.cluster = cluster
    this.store = store
    this.random = random
    for (const board of BOARDS) writeFileSync(join(store, board), '')
  }

  /** Connects to the process that currently has this index. */
  #connect (index: number) {
    const url = (): string => `ws://127.0.0.1:${this.cluster.nodes[index]?.port}`
    const client = connect(url, { WebSocket, maxWaitMs: 1_000, onError () {} })
    this.t.teardown(() => client.close())
    return { client, api: createApi(client) as any }
  }

  watch (index: number, board: string): void {
    const view: View = { board, cards: new Set(), joins: 0 }
    this.views.push(view)
    joinRoom(this.#connect(index).api.watch, board, {
      onJoin ({ result }) {
        view.cards = new Set(result as string[])
        view.joins++
      },
      onMessage: (card) => view.cards.add(card as string)
    })
  }

  /** Adds cards through one node. The returned function stops that, after the last reply. */
  startWriting (index: number): () => Promise<void> {
    const { client, api } = this.#connect(index)
    const stopped = new AbortController()
    const writing = (async () => {
      while (!stopped.signal.aborted) {
        await api.add({ board: pick(this.random, BOARDS), card: `card ${++this.added}` })
        await later(WRITE_INTERVAL_MS)
      }
      client.close()
    })()
    return () => {
      stopped.abort()
      return writing
    }
  }

  /** Describes each view that differs from the store. */
  findStale (): string[] {
    return this.views.flatMap(({ board, cards, joins }, index) => {
      const stored = readFileSync(join(this.store, board), 'utf8').split('\n').slice(0, -1)
      const isEqual = cards.size === stored.length && stored.every((card) => cards.has(card))
      return joins > 0 && isEqual ? [] : [`view ${index}: ${cards.size} of ${stored.length} cards`]
    })
  }

  async settle (): Promise<void> {
    await this.cluster.untilReady()
    await untilAnswered(async () => this.findStale(), (stale) => stale.length === 0, SETTLE_MS)
  }
}

for (const [program, start] of Object.entries(BROKERS)) {
  void t.test(`over ${program}: every view equals the store once it is quiet`, {
    skip: skipWithout(program), timeout: 2 * SECONDS * 1000 + 240_000
  }, async (t) => {
    const broker = { ...await start(t), pause: later }
    const random = randomFrom(FUZZ_SEED)
    const store = createFolder(t)
    const cluster = new FaultyNodes(t, broker, 'board-node.js', { STORE: store })
    const boards = new Boards(t, cluster, store, randomFrom(FUZZ_SEED + 1))
    await cluster.open(NODES)
    for (const n of countUp(VIEWS)) boards.watch(n % NODES, BOARDS[n % BOARDS.length] as string)
    await boards.settle()

    let stopWriters: Array<() => Promise<void>> = []
    const cutOff = async (index: number, ms: number, during?: () => unknown): Promise<void> => {
      cluster.paths[index]?.disconnect()
      await Promise.all([later(ms), during?.()])
      cluster.paths[index]?.heal()
    }
    // A process that dies between a write and its broadcast is the documented limit.
    const kill = async (index: number): Promise<void> => {
      await stopWriters[index]?.()
      await cluster.nodes[index]?.ask('flush')
      await cluster.kill(index)
    }
    const faults = Object.entries({
      'a node is killed': kill,
      'a node is cut off': (index: number) => cutOff(index, 500 + random(1_500)),
      'a node is cut off while another is killed': (index: number) =>
        cutOff(index, 500, () => kill((index + 1) % NODES)),
      'the link of a node drops all bytes': async (index: number) => {
        cluster.paths[index]?.blackHole()
        await later(500 + random(2_000))
        cluster.paths[index]?.heal()
      },
      'the link of a node flaps': async (index: number) => {
        for (let flap = 0; flap < 5; flap++) {
          await cutOff(index, random(300))
          await later(random(1_500))
        }
      },
      'the broker is killed': () => broker.restart(),
      'the broker is killed, and a node returns late': (index: number) =>
        cutOff(index, 0, () => broker.restart().then(() => later(2_000 + random(2_000))))
    })
    t.comment(`seed ${FUZZ_SEED}`)
    let hasLost = false
    await tryAll(random, faults, SECONDS, async ([fault, happen]) => {
      stopWriters = countUp(NODES).map((index) => boards.startWriting(index))
      await later(300)
      await happen(random(NODES))
      await later(random(1_000))
      await Promise.all(stopWriters.map((stop) => stop()))
      await t.resolves(boards.settle(), fault)
      for (const node of cluster.nodes) hasLost ||= await node.ask<number>('lost') > 0
    })
    const joins = boards.views.reduce((sum, view) => sum + view.joins, 0)
    t.comment(`${boards.added} cards, ${joins} joins`)
    t.ok(hasLost, 'some broadcasts were lost')
  })
}
