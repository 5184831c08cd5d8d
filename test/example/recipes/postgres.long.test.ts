import { Pool } from 'pg'
import t from 'tap'
import { createFolder } from '../../helpers/brokers.ts'
import { startPostgres } from '../../helpers/brokers/postgres.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { loadBuilt, loadExample } from '../../helpers/built.ts'
import { sendJson } from '../../helpers/client.ts'
import {
  apiOf, joinRoom, openClient, untilClosed, type AnyClient
} from '../../helpers/client/open-client.ts'
import { startPlugin } from '../../helpers/example/plugins.ts'
import { startProxy } from '../../helpers/proxy.ts'
import type { Teardown } from '../../helpers/server.ts'
import { startServerProcess } from '../../helpers/server-process.ts'
import { errorOf, until } from '../../helpers/until.ts'

interface Node { readonly port: number }

const skip = skipWithout('postgres')

let database: ReturnType<typeof startPostgres> | undefined

/** Creates the empty table of a store, in a database that the tests of this file share. */
async function createTable (test: Teardown, store: 'player' | 'room') {
  const { port, url } = await (database ??= startPostgres(t))
  const db = new Pool({ connectionString: url })
  test.teardown(() => db.end())
  await db.query(`DROP TABLE IF EXISTS ${store}s`)
  await db.query(loadExample(`recipes/${store}-store`).CREATE_TABLE)
  return { db, port }
}

/** Starts processes that serve a recipe, so that a test can kill one. */
function startProcesses (t: Teardown, count: number, port: number, recipe: string, options = {}) {
  const env = {
    DB_PORT: `${port}`, FOLDER: createFolder(t), RECIPE: recipe, OPTIONS: JSON.stringify(options)
  }
  return Promise.all(
    Array.from({ length: count }, () => startServerProcess(t, 'recipe-node.js', [], env)))
}

async function play (t: Teardown, { port }: Node): Promise<AnyClient> {
  const response = await sendJson(`http://127.0.0.1:${port}/sessions`, 'POST', { name: 'ann' })
  const { session } = await response.json() as { session: string }
  return openClient(t, `ws://127.0.0.1:${port}/ws/game?name=ann&session=${session}`)
}

const act = (client: AnyClient, name: 'walk' | 'pay', options: object = {}) =>
  apiOf(client)[name](undefined, { retry: true, ...options })

async function startGame (t: Teardown) {
  const { db } = await createTable(t, 'player')
  return { db, ...await startPlugin(t, 'recipes/takeover-postgres', { options: { db } }) }
}

void t.test('takeover: continues on another node, also after a crash', { skip }, async (t) => {
  const { port } = await createTable(t, 'player')
  const [one, two] = await startProcesses(t, 2, port, 'takeover-postgres')
  const laptop = await play(t, one!)
  await act(laptop, 'pay')
  await act(laptop, 'walk')

  const phone = await play(t, two!)
  t.strictSame(await act(phone, 'pay'), { steps: 1, coins: 8 })
  t.strictSame(await untilClosed(laptop), { code: 1008, reason: 'replaced' })

  await act(phone, 'walk')
  two!.child.kill('SIGKILL')
  const tablet = await play(t, one!)
  t.strictSame(await act(tablet, 'pay'), { steps: 1, coins: 7 }, 'only the unsaved step is lost')
})

void t.test('takeover: a laptop that wakes up does not replace the phone', { skip }, async (t) => {
  const server = await startGame(t)
  const proxy = await startProxy(t, server.port)
  const laptop = await play(t, proxy)
  await act(laptop, 'walk')
  proxy.blackHole()
  const phone = await play(t, server)
  await act(phone, 'walk')

  proxy.cut()
  t.strictSame(await untilClosed(laptop), { code: 4409, reason: 'the session has ended' })
  t.strictSame(await act(phone, 'walk'), { steps: 3, coins: 10 })
  t.strictSame(server.logs, [])
})

void t.test('takeover: warns only if the last connection has not saved', { skip }, async (t) => {
  const server = await startGame(t)
  const countRegistered = async () =>
    (await server.db.query('SELECT FROM players WHERE newest IS NOT NULL')).rowCount
  const laptop = await play(t, server)
  await act(laptop, 'walk')
  laptop.close()
  await until(async () => await countRegistered() === 0)
  t.strictSame(await act(await play(t, server), 'walk'), { steps: 2, coins: 10 })
  t.strictSame(server.logs, [])

  await server.db.query("UPDATE players SET newest = 'crashed-node.1'")
  t.strictSame(await act(await play(t, server), 'walk'), { steps: 2, coins: 10 })
  t.hasStrict(server.logs, [{ level: 40, player: 'ann' }])
})

void t.test('takeover: charges a retried payment once', { skip }, async (t) => {
  const server = await startGame(t)
  await act(await play(t, server), 'pay', { ref: 'a' })
  t.strictSame(await act(await play(t, server), 'pay', { ref: 'a' }), { steps: 0, coins: 9 })
})

void t.test('takeover: rejects a payment without coins', { skip }, async (t) => {
  const ann = await play(t, await startGame(t))
  for (let coins = 10; coins > 0; coins--) await act(ann, 'pay')
  t.match(await errorOf(act(ann, 'pay')), { statusCode: 402 })
})

void t.test('takeover: does not charge a payment that the database rejects', {
  skip
}, async (t) => {
  const server = await startGame(t)
  const ann = await play(t, server)
  await act(ann, 'walk')
  await server.db.query("ALTER TABLE players ADD CHECK (progress->>'coins' = '10')")
  t.match(await errorOf(act(ann, 'pay')), { statusCode: 500 })
  t.strictSame(await act(ann, 'walk'), { steps: 2, coins: 10 })
})

const openBidder = (t: Teardown, { port }: Node, nick: string) =>
  openClient(t, `ws://127.0.0.1:${port}/ws/auction?nick=${nick}`)
const bid = (client: AnyClient, amount: number): Promise<any> =>
  apiOf(client).bid({ id: 'vase', amount })
const WATCH = { id: 'vase' }

async function startAuction (t: Teardown) {
  const { db } = await createTable(t, 'room')
  return { db, ...await startPlugin(t, 'recipes/auction', { options: { db } }) }
}

void t.test('auction: rejects low and invalid bids, and accepts a retry', { skip }, async (t) => {
  const server = await startAuction(t)
  const [ann, bob] = [openBidder(t, server, 'ann'), openBidder(t, server, 'bob')]
  const lot = await bid(ann, 10)
  t.match(await errorOf(bid(bob, 10)), { statusCode: 409, code: 'LOW' })
  t.match(await errorOf(bid(bob, 1e20)), { statusCode: 400 })
  t.strictSame(await bid(ann, 10), lot)
  t.match(await bid(bob, 11), { price: 11, bidder: 'bob', version: lot.version + 1 })
})

void t.test('auction: a bidder can have the id of a real login', { skip }, async (t) => {
  const bidder = 'ann@example.com'
  const { db } = await createTable(t, 'room')
  const server = await startPlugin(t, 'recipes/auction', {
    options: { db },
    prepare (app) {
      app.addHook('preHandler', async (request) => { request.query = { nick: bidder } })
    }
  })
  t.hasStrict(await bid(openBidder(t, server, 'ann'), 10), { price: 10, bidder })
})

void t.test('auction: rejects a bid after the deadline', { skip }, async (t) => {
  const server = await startAuction(t)
  const ann = openBidder(t, server, 'ann')
  await bid(ann, 10)
  await server.db.query('UPDATE rooms SET due = now()')
  t.match(await errorOf(bid(ann, 11)), { statusCode: 409, code: 'SOLD' })
  t.match(await apiOf(ann).read({ id: 'vase' }), { price: 10, dueAt: null })
})

void t.test('auction: a watcher gets the current lot after a reconnect', { skip }, async (t) => {
  const server = await startAuction(t)
  const proxy = await startProxy(t, server.port)
  const room = await joinRoom(openBidder(t, proxy, 'ann'), WATCH)
  proxy.disconnect()
  await bid(openBidder(t, server, 'bob'), 10)
  proxy.reconnect()
  await until(() => room.joins.length === 2)
  t.match(room.joins[1]?.result, { price: 10, bidder: 'bob' })
})

void t.test('auction: a watcher gets a change that a crash has cut off', { skip }, async (t) => {
  const server = await startAuction(t)
  const room = await joinRoom(openBidder(t, server, 'ann'), WATCH)
  // It shares no broker with the first, so its broadcast is lost.
  const crashed = await startPlugin(t, 'recipes/auction', { options: { db: server.db } })
  await bid(openBidder(t, crashed, 'bob'), 10)
  await loadBuilt('fastify-websock/testing').simulateRemoteCrash(server.app)
  await until(() => room.joins.length === 2)
  t.match(room.joins[1]?.result, { price: 10, bidder: 'bob' })
})

void t.test('auction: has one winner when one of three nodes is killed', { skip }, async (t) => {
  const { db, port } = await createTable(t, 'room')
  const nodes = await startProcesses(t, 3, port, 'auction', { openMs: 3_600_000 })
  const watchers = await Promise.all(
    nodes.slice(1).map((node) => joinRoom(openBidder(t, node, 'watcher'), WATCH)))

  let amount = 0
  let highest = { price: 0, bidder: '' }
  async function bidUntilSold (client: AnyClient): Promise<void> {
    while (true) {
      try {
        const { price, bidder } = await bid(client, ++amount)
        if (price > highest.price) highest = { price, bidder }
      } catch (error) {
        if ((error as { code: string }).code !== 'LOW') return
      }
    }
  }
  const bidders = Array.from({ length: 9 }, (_, n) => openBidder(t, nodes[n % 3]!, `user${n}`))
  const bidding = Promise.all(bidders.map(bidUntilSold))
  await until(() => highest.price >= 20)
  nodes[0]!.child.kill('SIGKILL')
  for (const bidder of bidders.filter((_, n) => n % 3 === 0)) bidder.close()
  const priceAtCrash = highest.price
  await until(() => highest.price >= priceAtCrash + 100)
  // The deadline passes. The new version keeps a concurrent bid from restoring the old one.
  // It is in the past, because the `now()` of a concurrent bid can be earlier than this one.
  await db.query("UPDATE rooms SET due = now() - interval '1 hour', version = version + 1")
  await bidding

  const saleOf = (room: typeof watchers[0]) => room.messages.find(({ dueAt }) => dueAt === null)
  await until(() => watchers.every(saleOf))
  const sale = saleOf(watchers[0]!)
  t.strictSame(saleOf(watchers[1]!), sale)
  t.strictSame({ price: sale.price, bidder: sale.bidder }, highest)
})
