// Random bursts of writes, faults and operations of the cache, on two nodes. After each burst no
// further write repairs anything, and every screen must become current.
import { setTimeout as later } from 'node:timers/promises'
import type { Query } from '@tanstack/react-query'
import { createClient } from 'redis'
import t, { type Test } from 'tap'
import { PollingWebSocket } from '../../../src/client/polling/index.ts'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { startRedis } from '../../helpers/brokers.ts'
import { skipWithout } from '../../helpers/browser.ts'
import {
  openScreen, serveStore, settle, statusError, Store
} from '../../helpers/client/tanstack.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { FUZZ_SEED, pick, randomFrom, type Random } from '../../helpers/random.ts'
import { CAMPAIGN } from '../../helpers/scale.ts'
import { until } from '../../helpers/until.ts'

const BURSTS = CAMPAIGN ? 120 : 12
const ACTIONS_PER_BURST = 8
/** Recovery from an outage of the broker takes seconds, so not every burst has one. */
const BURSTS_PER_OUTAGE = 6

interface Variant {
  readonly isKept: boolean
  readonly isPolling: boolean
}

type Node = Awaited<ReturnType<typeof startNode>>

const VARIANTS: readonly Variant[] = [
  { isKept: false, isPolling: false },
  { isKept: true, isPolling: false },
  { isKept: false, isPolling: true }
]

t.jobs = VARIANTS.length
for (const [index, variant] of VARIANTS.entries()) {
  const topic = variant.isKept ? 'a topic with history' : 'a plain topic'
  const transport = variant.isPolling ? 'long polling' : 'WebSockets'
  const title = `screens become current and then quiet: ${topic}, ${transport}`
  const skip = skipWithout('redis-server')
  void t.test(title, { skip }, (t) => run(t, variant, FUZZ_SEED + index))
}

async function run (t: Test, variant: Variant, seed: number): Promise<void> {
  const random = randomFrom(seed)
  // The number of reads depends on timing, and must not shift the choice of actions.
  const randomOfReads = randomFrom(-seed)
  const store = new Store(variant.isKept)
  let isFailing = false
  store.afterRead = async () => {
    await later(randomOfReads(20))
    if (isFailing && randomOfReads(8) === 0) throw statusError(503)
  }
  const { port } = await startRedis(t)
  const nodes = [await startNode(t, store, port, variant), await startNode(t, store, port, variant)]

  for (let burst = 0; burst < BURSTS; burst++) {
    isFailing = true
    const done = await runBurst(random, store, nodes, burst % BURSTS_PER_OUTAGE === 1)
    isFailing = false
    const what = `FUZZ_SEED=${FUZZ_SEED}, burst ${burst}: ${done.join(', ')}`
    await until(() => nodes.every(({ isCurrent }) => isCurrent()), what)
  }
  t.equal(await countIdleReads(store, nodes), 0, 'reads while nothing changes')
}

/** A server with its own link to the broker, and a screen that shows a row and the list. */
async function startNode (t: Test, store: Store, brokerPort: number, variant: Variant) {
  const brokerLink = await startProxy(t, brokerPort)
  const socket = { host: '127.0.0.1', port: brokerLink.port, reconnectStrategy: () => 20 }
  const engine = redisEngine(createClient({ socket }))
  const { app, port } = await serveStore(t, store, { engine })
  await app.websock.engineReady()
  const clientLink = await startProxy(t, port)
  const screen = openScreen(t, `ws://127.0.0.1:${clientLink.port}/`, {
    giveUp: {},
    ...variant.isPolling && { WebSocket: PollingWebSocket }
  })
  const { queryClient } = screen
  const join = () => screen.join({ throttleMs: 20 })
  let subscription = join()
  let row = screen.showRow(0)
  let list = screen.showList()

  const actions: Record<string, () => unknown> = {
    'cut the client': () => clientLink.cut(),
    cancel: () => queryClient.cancelQueries(),
    'load more': () => list.observer.fetchNextPage(),
    invalidate: () => queryClient.invalidateQueries(),
    reset: () => queryClient.resetQueries(),
    set: () => queryClient.setQueriesData({}, (data: unknown) => data),
    rejoin () {
      subscription.leave()
      subscription = join()
    },
    remount () {
      row.hide()
      list.hide()
      row = screen.showRow(0)
      list = screen.showList()
    }
  }

  function isCurrent (): boolean {
    // A first load that has failed or was cancelled is the application's to repeat.
    for (const { observer } of [row, list]) {
      const { data, isFetching } = observer.getCurrentResult()
      if (data === undefined && !isFetching) void observer.refetch()
    }
    const isListCurrent = list.values()?.every((value, id) => value === store.rows[id]) === true
    return row.data === store.rows[0] && isListCurrent
  }

  /** Waits until no refetch is pending, including those of the application that have failed. */
  function untilIdle (): Promise<void> {
    const predicate = ({ state }: Query): boolean => state.isInvalidated
    return until(async () => {
      await queryClient.refetchQueries({ predicate }, { cancelRefetch: false })
      const isOpen = screen.client.getSnapshot().status === 'open'
      const isPending = queryClient.getQueryCache().getAll().some(predicate)
      return isOpen && !isPending && queryClient.isFetching() === 0
    })
  }
  return { app, brokerLink, screen, actions, isCurrent, untilIdle }
}

/** Returns the names of what it has done. */
async function runBurst (
  random: Random, store: Store, nodes: readonly Node[], hasOutage: boolean
): Promise<string[]> {
  const done: string[] = []
  const cutOff = hasOutage ? pick(random, [nodes.slice(0, 1), nodes.slice(1), nodes]) : []
  for (const { brokerLink } of cutOff) brokerLink.disconnect()

  while (done.length < ACTIONS_PER_BURST) {
    const index = random(nodes.length)
    const { app, actions } = nodes[index]!
    const write = () => store.write(app, pick(random, [0, 0, 1, 2]))
    const [name, act] = random(3) === 0 ? ['write', write] : pick(random, Object.entries(actions))
    done.push(`${name} on node ${index}`)
    act()
    await later(random(30))
  }
  for (const { app, brokerLink } of cutOff) {
    // No other refetch follows this write, so only the recovery can deliver it to the other node.
    for (const node of nodes) await node.untilIdle()
    void store.write(app, 0)
    await later(random(100))
    brokerLink.reconnect()
    done.push('reconnect a broker')
  }
  return done
}

/** Counts the reads of a period in which the joins stay live. An outage can end them late. */
async function countIdleReads (store: Store, nodes: readonly Node[]): Promise<number> {
  const countJoins = (): number => nodes.flatMap(({ screen }) => screen.joins).length
  async function settleAll (): Promise<void> {
    for (const { screen } of nodes) {
      for (const { app } of nodes) await settle(app, store, screen)
    }
  }

  for (let attempt = 0; attempt < 5; attempt++) {
    const joins = countJoins()
    await settleAll()
    for (const node of nodes) await node.untilIdle()
    const reads = store.reads.length
    await settleAll()
    if (countJoins() === joins) return store.reads.length - reads
  }
  throw new Error('The joins do not stay live')
}
