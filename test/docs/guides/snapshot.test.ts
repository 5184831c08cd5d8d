// Runs both blocks of "A snapshot and its changes" on three nodes with overlapping outages.
import type { Test } from 'tap'
import WebSocket from 'ws'
import { connect } from '../../../src/client/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import { test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { runBlock, runCode } from '../../helpers/manual/run-block.ts'
import { FUZZ_SEED, pick, randomFrom, type Random } from '../../helpers/random.ts'
import { startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const SERVER = findCodeBlock('docs/guides/broadcasting.md', 'changePrice')
const LOTS = countUp(8).map(String)
const ROUNDS = 4
/** The second before an announcement, the cooldown of 5 s, and the slowest query. */
const SETTLE_MS = 7_000
/** Follows all other messages. The page ignores it, because of its version. */
const MARKER = { version: -1, price: 0 }

/** A database whose results take a random time, and so overtake each other. */
function createStore (random: Random) {
  const rows = new Map(LOTS.map((id) => [id, { version: 0, price: 0 }]))
  function load (id: string) {
    return new Promise((resolve) => setTimeout(resolve, 5 + random(400), rows.get(id)))
  }
  function setPrice (id: string, price: number) {
    rows.set(id, { version: rows.get(id)!.version + 1, price })
    return load(id)
  }
  return { rows, load, setPrice }
}

async function startNode (t: Test, network: MemoryNetwork, lots: object, options: object) {
  const engine = network.createEngine()
  const exported = {} as { changePrice: (id: string, price: number) => Promise<void> }
  const server = await startServer(t, (app) =>
    runCode(`${SERVER}\nexported.changePrice = changePrice`, { app, lots, exported }),
  { websock: { ...options, engine, heartbeatIntervalMs: 0 } })
  return { ...server, ...exported, engine }
}

async function openScreen (t: Test, url: (path: string) => string, id: string) {
  const screen = { id, title: '', markers: 0 }
  await runBlock('guides/broadcasting', 'document.title', {
    document: screen,
    connect (address: string, { onMessage }: { onMessage: (lot: unknown) => void }) {
      // The frozen clock could pass the deadline of a ping, and a reconnect reloads too.
      const client = connect(url(new URL(address).pathname.replace('7', id)), {
        WebSocket,
        ping: false,
        onMessage (lot: any) {
          if (lot.version === MARKER.version) screen.markers++
          onMessage(lot)
        }
      })
      t.teardown(() => client.close())
    }
  })
  return screen
}

/** Returns how many screens differed from the store, summed over all rounds of outages. */
async function countStale (t: Test, clock: FrozenClock, options = {}): Promise<number> {
  const random = randomFrom(FUZZ_SEED)
  const store = createStore(randomFrom(FUZZ_SEED + 1))
  const network = new MemoryNetwork()
  const nodes = await Promise.all(countUp(3).map(() => startNode(t, network, store, options)))
  const screens = await Promise.all(
    nodes.flatMap(({ url }) => LOTS.map((id) => openScreen(t, url, id))))
  await until(() => nodes.every(({ app }) => app.websock.stats().subscriptions === LOTS.length))
  await clock.runUntil(() => nodes.every(({ app }) => app.websock.ready()))

  let price = 0
  const changes: Array<Promise<void>> = []
  async function bid (): Promise<void> {
    for (let left = 6 + random(10); left > 0; left--) {
      changes.push(pick(random, nodes).changePrice(pick(random, LOTS), ++price))
      await clock.advance(random(300))
    }
  }

  let stale = 0
  for (let round = 1; round <= ROUNDS; round++) {
    const spared = nodes[random(nodes.length + 1)]
    const offline = nodes.filter((node) => node !== spared)
    for (const { engine } of offline) {
      await bid()
      network.goDown(engine)
    }
    while (offline.length > 0) {
      await bid()
      network.goUp(offline.splice(random(offline.length), 1)[0]!.engine)
    }
    await clock.advance(SETTLE_MS)
    await Promise.all(changes)
    for (const id of LOTS) nodes[0]!.app.websock.broadcast(`price ${id}`, MARKER)
    await until(() => screens.every(({ markers }) => markers === round))
    for (const { id, title } of screens) {
      if (title !== `Price: ${store.rows.get(id)!.price}`) stale++
    }
  }
  return stale
}

test('every screen ends equal to the store', async (t, clock) => {
  t.equal(await countStale(t, clock), 0, `seed ${FUZZ_SEED}`)
})

test('screens stay stale with remoteGaps: false', async (t, clock) => {
  t.not(await countStale(t, clock, { remoteGaps: false }), 0, `seed ${FUZZ_SEED}`)
})
