import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Pool } from 'pg'
import t from 'tap'
import { skipWithout } from '../helpers/browser.ts'
import { connect, type Client } from '../helpers/client.ts'
import { createFolder } from '../helpers/brokers.ts'
import { startPostgres } from '../helpers/postgres.ts'
import type { Teardown } from '../helpers/server.ts'
import { startServerProcess, type ServerProcess } from '../helpers/server-process.ts'

interface Lot { event: 'price' | 'sold', price: number, by: string, version: number }

const OPEN_MS = 4_000
const CLIENTS = 9

const options = { skip: skipWithout('postgres') }

/** Starts nodes with a recipe and its table, which its file declares. */
async function startNodes (
  t: Teardown, count: number, RECIPE: string, table: string, OPTIONS = {}
): Promise<ServerProcess[]> {
  const { port } = await startPostgres(t)
  const db = new Pool({ host: '127.0.0.1', port, user: 'test', database: 'postgres', max: 1 })
  const file = await readFile(join(__dirname, '../../example/recipes', `${table}.ts`), 'utf8')
  await db.query(/CREATE TABLE .*/.exec(file)?.[0] ?? 'the file declares no table')
  await db.end()
  const env = {
    DB_PORT: `${port}`, FOLDER: createFolder(t), RECIPE, OPTIONS: JSON.stringify(OPTIONS)
  }
  return Promise.all(
    Array.from({ length: count }, () => startServerProcess(t, 'recipe-node.js', [], env)))
}

void t.test('a player goes on with each new connection, on any node', options, async (t) => {
  const [one, two] = await startNodes(t, 2, 'one-connection', 'one-connection') as
    [ServerProcess, ServerProcess]
  const join = ({ port }: ServerProcess) => connect(t, `ws://127.0.0.1:${port}/ws/game?name=ann`)
  const first = await join(one)
  t.strictSame(await first.nextJson(), { steps: 0, coins: 10 })
  for (const event of ['pay', 'walk', 'walk']) first.send({ event })
  while ((await first.nextJson<{ steps: number }>()).steps < 2);
  const [second, third] = await Promise.all([join(two), join(two)])
  t.strictSame(await first.closed, { code: 1008, reason: 'replaced' })
  const left = await Promise.race([second, third].map((client) =>
    client.closed.then(() => client === second ? third : second)))
  t.strictSame(await left.nextJson(), { steps: 2, coins: 9 })
  for (const event of ['walk', 'pay', 'walk']) left.send({ event })
  while ((await left.nextJson<{ steps: number }>()).steps < 4);
  two.child.kill('SIGKILL')
  await left.closed
  t.strictSame(await (await join(one)).nextJson(), { steps: 3, coins: 8 }, 'the last step was not saved')
})

void t.test('an auction on three nodes has one winner when one is killed', options, async (t) => {
  const nodes = await startNodes(t, 3, 'auction', 'rooms', { openMs: OPEN_MS })

  // All are there before one of their nodes is killed.
  const clients = await Promise.all(Array.from({ length: CLIENTS }, (_, n) =>
    connect(t, `ws://127.0.0.1:${nodes[n % nodes.length]?.port}/ws/lots/vase?nick=n${n}`)))
  const first = await Promise.all(clients.map((client) => client.nextJson<Lot>()))

  /** Bids until the lot is sold or the node is gone. Resolves with the last message. */
  const bid = async (client: Client, n: number): Promise<Lot | undefined> => {
    let newest = first[n] as Lot
    while (newest.event === 'price') {
      client.send({ event: 'bid', amount: newest.price + 1 + n })
      const next = await Promise.race([client.nextJson<Lot>(), client.closed])
      if (!('event' in next)) return undefined
      if (next.version > newest.version) newest = next
    }
    return newest
  }
  const all = Promise.all(clients.map(bid))
  const watcher = await connect(t, `ws://127.0.0.1:${nodes[1]?.port}/ws/lots/vase?nick=watcher`)
  while ((await watcher.nextJson<Lot>()).price < 20);
  nodes[0]?.child.kill('SIGKILL')

  const lots = await all
  const sold = lots[1]
  t.match(sold, { event: 'sold', by: /^n\d$/ })
  t.ok(sold !== undefined && sold.price >= 20)
  t.strictSame(lots, lots.map((_, n) => n % nodes.length === 0 ? undefined : sold))
})
