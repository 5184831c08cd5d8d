import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import type { Pool, PoolClient } from 'pg'
import t from 'tap'
import { WebSocket } from 'ws'
import { encodeBroadcast } from '../../../src/engines/postgres-engine.ts'
import { topic } from '../../../src/index.ts'
import { findFreePort } from '../../helpers/brokers.ts'
import { createPool, startPostgres, type PostgresServer } from '../../helpers/brokers/postgres.ts'
import { begin } from '../../helpers/brokers/postgres-rooms.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { FUZZ_SEED, randomFrom } from '../../helpers/random.ts'
import type { Teardown } from '../../helpers/server.ts'
import { startServerProcess, type ServerProcess } from '../../helpers/server-process.ts'
import { until } from '../../helpers/until.ts'

// Three nodes of fixtures/kept-node.js serve six clients while nodes and the database fail.
// Transactions increment counters and broadcast each new value on two topics, and each client also
// broadcasts its own numbers through its node. Every client must receive every such sequence as
// 1, 2, 3, … up to its last value, which proves that nothing was lost, duplicated or reordered.

const TOPICS = ['0', '1']
const COUNTERS = ['counter a', 'counter b', 'counter c']
const SLOW_COUNTER = 'slow counter'
const FAULT_INTERVAL_MS = 800
const LONG_TRANSACTION_MS = 10_000
const ROLLED_BACK = 'rolled back'

const random = randomFrom(FUZZ_SEED)

void t.test('delivers exactly the committed messages, in order, despite faults', {
  skip: skipWithout('postgres')
}, async (t) => {
  const server = await startPostgres(t)
  const pool = createPool(t, server.port)
  pool.on('connect', (client) => client.on('error', () => {}))
  await pool.query('CREATE TABLE counters (name text PRIMARY KEY, value int NOT NULL DEFAULT 0)')
  await pool.query('INSERT INTO counters SELECT unnest($1::text[])', [[...COUNTERS, SLOW_COUNTER]])
  const cluster = await startCluster(t, server)
  const clients = Array.from({ length: 6 }, (_, n) => new RecoveringClient(t, cluster.ports, n))
  await until(() => clients.every(({ hasJoined }) => hasJoined))
  const writing = new AbortController()
  t.teardown(() => writing.abort())
  // Two writers share each counter, so that its order depends on their commits.
  const writers = [...COUNTERS, ...COUNTERS].map((name) => write(pool, name, writing.signal))

  const terminateBackends = () => server.query(`SELECT pg_terminate_backend(pid)
    FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()`)
  const restartDatabase = () => server.stop().then(() => server.start())
  const crashDatabase = () => server.crash().then(() => server.start())
  await inject([
    cluster.killOne, terminateBackends, cluster.killOne, crashDatabase, cluster.killOne,
    terminateBackends, restartDatabase, cluster.killOne, terminateBackends
  ])

  // The writers' pool may still hold connections that the last fault has terminated.
  const freshPool = createPool(t, server.port)
  const longTransaction = await begin(t, freshPool, 'ISOLATION LEVEL REPEATABLE READ')
  await incrementAndBroadcast(longTransaction, SLOW_COUNTER)
  const valueBefore = await readCounter(freshPool, 'counter a')
  await Promise.all([delay(LONG_TRANSACTION_MS), inject([cluster.killOne, cluster.killOne])])
  const overtook = (client: RecoveringClient) => client.sequenceOf('counter a').length > valueBefore
  await until(() => clients.every(overtook), 'messages to pass the open transaction')
  t.strictSame(clients.flatMap((client) => client.sequenceOf(SLOW_COUNTER)), [])
  await longTransaction.query('COMMIT')

  writing.abort()
  const rollbacks = (await Promise.all(writers)).reduce((sum, count) => sum + count)
  await Promise.all(clients.map((client) => client.finishSending()))
  const counted = await Promise.all([...COUNTERS, SLOW_COUNTER].map(async (name) =>
    [name, await readCounter(freshPool, name)] as const))
  t.ok(rollbacks > 20 && counted.every(([, value]) => value > 0), 'the writers have made progress')
  t.comment(`${rollbacks} rollbacks, counters ${JSON.stringify(counted)}`)

  for (const client of clients) {
    const neighbours = clients.filter(({ topic }) => topic === client.topic)
    const expected = [...counted, ...neighbours.map(({ nick, sent }) => [nick, sent] as const)]
    await until(() => expected.every(([name, last]) => client.sequenceOf(name).includes(last)))
    for (const [name, last] of expected) {
      const oneToLast = Array.from({ length: last }, (_, index) => index + 1)
      t.strictSame(client.sequenceOf(name), oneToLast, `${client.nick} has ${last} of ${name}`)
    }
    t.strictSame(client.sequenceOf(ROLLED_BACK), [], 'nothing that was rolled back')
    t.equal(client.failedRecoveries, 0)
  }
})

async function inject (faults: ReadonlyArray<() => Promise<unknown>>): Promise<void> {
  for (const fault of faults) {
    await delay(FAULT_INTERVAL_MS)
    await fault()
  }
}

/** Starts three nodes. `killOne` kills the next one with SIGKILL, and starts it again. */
async function startCluster (t: Teardown, server: PostgresServer) {
  const env = { BROKER: 'postgres', BROKER_PORTS: `[${server.port}]`, KEEPS_ALL: 'true' }
  const start = (port: number): Promise<ServerProcess> =>
    startServerProcess(t, 'kept-node.js', [], { ...env, PORT: `${port}` })
  const nodes = await Promise.all([1, 2, 3].map(async () => start(await findFreePort())))
  for (const node of nodes) await until(() => node.ask<boolean>('is ready'))
  async function killOne (): Promise<void> {
    const node = nodes.shift() as ServerProcess
    node.child.kill('SIGKILL')
    await node.exited
    nodes.push(await start(node.port))
  }
  return { ports: nodes.map(({ port }) => port), killOne }
}

/** Runs transactions until the signal aborts. Rolls back a fifth, and resolves with how many. */
async function write (pool: Pool, counter: string, signal: AbortSignal): Promise<number> {
  let rollbacks = 0
  while (!signal.aborted) {
    let client: PoolClient | undefined
    try {
      client = await pool.connect()
      const rollsBack = random(5) === 0
      await client.query('BEGIN')
      await incrementAndBroadcast(client, counter, rollsBack ? ROLLED_BACK : counter)
      await client.query(rollsBack ? 'ROLLBACK' : 'COMMIT')
      if (rollsBack) rollbacks++
      client.release()
    } catch {
      // A fault has hit this transaction. The counter records whether it has committed.
      client?.release(true)
    }
    await delay(20)
  }
  return rollbacks
}

async function incrementAndBroadcast (
  client: PoolClient, counter: string, nick = counter
): Promise<void> {
  const { rows: [{ value }] } = await client.query(
    'UPDATE counters SET value = value + 1 WHERE name = $1 RETURNING value', [counter]
  )
  // Either order, which would deadlock if a broadcast locked its topic.
  for (const name of random(2) === 0 ? TOPICS : TOPICS.toReversed()) {
    const kept = topic(name, { keep: { messages: 60_000, ms: 60_000 } })
    await client.query('SELECT websock.broadcast($1)', [encodeBroadcast(kept, { nick, n: value })])
  }
}

async function readCounter (pool: Pool, name: string): Promise<number> {
  return (await pool.query('SELECT value FROM counters WHERE name = $1', [name])).rows[0].value
}

interface Received { joined?: boolean, position?: string, nick?: string, n: number, ref?: string }

/**
 * Follows a topic and reconnects to a random node with its position. It also sends 1, 2, 3, …, and
 * retries each number until it is acknowledged.
 */
class RecoveringClient {
  readonly nick: string
  readonly topic: string
  sent = 0
  failedRecoveries = 0
  readonly #sequences = new Map<string, number[]>()
  #position = ''
  #acknowledged = 0
  #isSending = true
  #isClosed = false
  #socket: WebSocket | undefined

  constructor (t: Teardown, ports: readonly number[], index: number) {
    this.nick = `client${index}`
    this.topic = TOPICS[index % TOPICS.length] as string
    const sender = setInterval(() => this.#send(), 50)
    void this.#stayConnected(ports)
    t.teardown(() => {
      clearInterval(sender)
      this.#isClosed = true
      this.#socket?.terminate()
    })
  }

  get hasJoined (): boolean { return this.#position !== '' }

  sequenceOf (nick: string): number[] { return this.#sequences.get(nick) ?? [] }

  async finishSending (): Promise<void> {
    this.#isSending = false
    await until(() => this.#acknowledged === this.sent, `the acknowledgement for ${this.nick}`)
  }

  async #stayConnected (ports: readonly number[]): Promise<void> {
    while (!this.#isClosed) {
      const query = new URLSearchParams({ nick: this.nick, since: this.#position })
      const port = ports[random(ports.length)]
      const socket = new WebSocket(`ws://127.0.0.1:${port}/${this.topic}?${query}`)
      this.#socket = socket
      socket.on('message', (data) => this.#receive(JSON.parse(String(data))))
      // Rejects if the node is down, which is one more reason to reconnect.
      await once(socket, 'close').catch(() => {})
      await delay(50)
    }
  }

  #receive ({ joined, position, nick, n, ref }: Received): void {
    if (joined === false && this.hasJoined) this.failedRecoveries++
    this.#position = position ?? this.#position
    if (nick !== undefined) this.#sequences.set(nick, [...this.sequenceOf(nick), n])
    else if (ref === `${this.sent}`) this.#acknowledged = this.sent
  }

  #send (): void {
    if (this.#socket?.readyState !== WebSocket.OPEN) return
    // Waits until all clients have joined, which the first counter value shows.
    const mayContinue = this.#isSending && this.#sequences.size > 0
    if (this.#acknowledged === this.sent && mayContinue) this.sent++
    if (this.#acknowledged === this.sent) return
    this.#socket.send(JSON.stringify({ n: this.sent, ref: `${this.sent}` }))
  }
}
