import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as later } from 'node:timers/promises'
import WebSocket from 'ws'
import { connect, createApi, joinRoom } from '../../../src/client/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import { skipWithoutLocal } from '../../helpers/brokers/local-nodes.ts'
import { startPostgres } from '../../helpers/brokers/postgres.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { connect as connectPlain } from '../../helpers/client.ts'
import { pick, type Random } from '../../helpers/random.ts'
import type { Teardown } from '../../helpers/server.ts'
import type { ServerProcess } from '../../helpers/server-process.ts'
import { until, untilAnswered } from '../../helpers/until.ts'
import {
  FAULTY_BROKERS, startLocal, type FaultyBroker, type FaultyNodes
} from '../faulty-brokers.ts'

export const BOARDS = countUp(5).map((n) => `board-${n}`)
const WRITE_INTERVAL_MS = 30
/** Covers the quiet second, a postponed announcement, and the backoff of a client. */
const SETTLE_MS = 30_000

interface Broker {
  readonly skip: string | boolean
  start (t: Teardown): Promise<FaultyBroker>
}

/** Each engine, with the brokers that it supports. */
export const CRASH_BROKERS: Readonly<Record<string, Broker>> = {
  ...Object.fromEntries(Object.entries(FAULTY_BROKERS).map(([name, { program, start }]) =>
    [name, { skip: skipWithout(program), start }])),
  postgres: { skip: skipWithout('postgres'), start: startPostgresBroker },
  local: { skip: skipWithoutLocal, start: startLocal }
}

export async function startPostgresBroker (t: Teardown): Promise<FaultyBroker> {
  const postgres = await startPostgres(t)
  const restart = (): Promise<void> => postgres.crash().then(() => postgres.start())
  return { name: 'postgres', ports: [postgres.port], restart, pause: later }
}

interface View { readonly board: string, cards: Set<string>, joins: number }

/** The clients of a cluster, and the store that their views must equal. */
export class Boards {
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

  /** Makes a node store a card and die before its broadcast. Resolves when it has exited. */
  async crashAfterCommit (index: number, board: string): Promise<void> {
    const node = this.cluster.nodes[index] as ServerProcess
    const client = await connectPlain(this.t, `ws://127.0.0.1:${node.port}`)
    const input = { board, card: `card ${++this.added}` }
    client.socket.send(JSON.stringify({ $call: 'addAndCrash', ref: 1, input }))
    await until(() => node.child.signalCode === 'SIGKILL')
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
    await this.untilEqual(SETTLE_MS)
  }

  async untilEqual (timeoutMs: number): Promise<void> {
    await untilAnswered(async () => this.findStale(), (stale) => stale.length === 0, timeoutMs)
  }
}
