import { rename, writeFile } from 'node:fs/promises'
import { join as joinPath } from 'node:path'
import { Client, Pool } from 'pg'
import { Registry } from 'prom-client'
import t from 'tap'
import { postgresEngine } from '../../../src/engines/postgres-engine.ts'
import { websockMetrics } from '../../../src/metrics/index.ts'
import { createFolder } from '../../helpers/brokers.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import {
  createPool, giveToServer, startPgBouncer, startPostgres, startStandby, type PostgresServer
} from '../../helpers/brokers/postgres.ts'
import { begin, broadcastInSql, startPostgresRooms } from '../../helpers/brokers/postgres-rooms.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { readNumbers, join, type RoomMessage } from '../../helpers/pubsub/kept-rooms.ts'
import { HTTPS, type Teardown, type TestServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const skip = skipWithout('postgres')
const withPgBouncer = { skip: skip || skipWithout('pgbouncer') }
// Each test has its own server, and mostly waits.
t.jobs = 3

void t.test('reports the backlog while the relay is blocked', { skip }, async (t) => {
  const pool = createPool(t, (await startPostgres(t)).port)
  const registry = new Registry()
  const node = await startPostgresRooms(t, pool, {}, (app) => {
    void app.register(websockMetrics, { registry })
  })
  const client = await join(t, node, '/rooms/a')
  const backlog = (): number | undefined => node.app.websock.stats().engine?.backlog
  const blocker = await begin(t, pool)
  await blocker.query('LOCK websock.entries')
  for (const n of [1, 2, 3]) await broadcastInSql(pool, n)

  await until(() => backlog() === 3)
  t.match(await registry.metrics(), /^websocket_engine_backlog\{engine="postgres"\} 3$/m)
  await until(() => node.logs.length > 0)
  t.match(node.logs, [{ err: { message: /lock timeout: look in pg_stat_activity/ } }])

  await blocker.query('ROLLBACK')
  t.strictSame(await readNumbers(client, 3), [1, 2, 3])
  await until(() => backlog() === 0)
})

void t.test('names the remedy while commits stall, and stores once', { skip }, async (t) => {
  const server = await startPostgres(t)
  const node = await startPostgresRooms(t, createPool(t, server.port))
  const client = await join(t, node, '/rooms/a')
  // After a restart, the setting applies to the very first commit.
  await server.query("ALTER SYSTEM SET synchronous_standby_names = 'missing'")
  await server.stop()
  await until(() => !node.app.websock.ready())
  await server.start()
  await until(() => node.app.websock.ready())

  const sent = node.emit('a', 1)

  await until(() => node.logs.some(({ err }) => /synchronous standby/.test(err?.message ?? '')))
  await server.configure('synchronous_standby_names', '')
  await sent
  await node.emit('a', 2)
  t.strictSame(await readNumbers(client, 2), [1, 2])
})

void t.test('names the remedy for PgBouncer in transaction mode', {
  ...withPgBouncer
}, async (t) => {
  const pool = await startPgBouncer(t, await startPostgres(t), 'transaction')
  const { reasons } = await startEngine(t, postgresEngine(pool), 'down')
  t.match(reasons, [{ message: /PgBouncer in transaction mode: .* connects directly/ }])
  t.strictSame((await pool.query('SHOW lock_timeout')).rows, [{ lock_timeout: '0' }],
    "the engine's settings have not reached the pooler's other clients")
})

void t.test('works in session mode, with writers in transaction mode', {
  ...withPgBouncer
}, async (t) => {
  const server = await startPostgres(t)
  const node = await startPostgresRooms(t, await startPgBouncer(t, server, 'session'))
  const client = await join(t, node, '/rooms/a')
  await broadcastInSql(await startPgBouncer(t, server, 'transaction'), 1)
  t.strictSame(await readNumbers(client, 1), [1])
})

void t.test('connects with the TLS settings and the password of the pool', { skip }, async (t) => {
  const server = await startTlsServer(t)
  const login = { user: 'app', password: 'secret' }
  const pool = createPool(t, server.port, { ...login, ssl: { ca: HTTPS.cert } })
  const node = await startPostgresRooms(t, pool)
  const client = await join(t, node, '/rooms/a')
  await broadcastInSql(pool, 1)
  t.strictSame(await readNumbers(client, 1), [1])
  t.strictSame(await server.query(`SELECT ssl FROM pg_stat_ssl JOIN pg_stat_activity USING (pid)
    WHERE application_name = 'fastify-websock'`), [{ ssl: true }, { ssl: true }])

  const distrustful = createPool(t, server.port, { ...login, ssl: true })
  const { reasons } = await startEngine(t, postgresEngine(distrustful), 'down')
  t.match(reasons, [{ code: 'DEPTH_ZERO_SELF_SIGNED_CERT' }])
})

void t.test('keeps reconnecting while the client constructor throws', { skip }, async (t) => {
  const server = await startTlsServer(t)
  // The constructor of a client reads this file.
  const certificate = joinPath(createFolder(t), 'ca.pem')
  await writeFile(certificate, HTTPS.cert)
  const pool = new Pool({
    connectionString: `postgres://app:secret@127.0.0.1:${server.port}/postgres` +
      `?sslmode=verify-full&sslrootcert=${certificate}`
  })
  const node = await startEngine(t, postgresEngine(pool))
  await rename(certificate, `${certificate}.moved`)
  await terminateEngines(server)

  await node.until(() => node.warnings.some((each) => /ENOENT/.test(String(each))), 'the warning')
  await rename(`${certificate}.moved`, certificate)
  await node.isUp(1)
  t.strictSame(node.turns, ['up', 'down', 'up'])
})

void t.test('names the remedy for a pool of pg-native', async (t) => {
  class NativeClient extends Client { override readonly connection = undefined as never }
  const pool = new Pool({ Client: NativeClient })
  const { reasons } = await startEngine(t, postgresEngine(pool), 'down')
  t.match(reasons, [{ message: /does not support pg-native/ }])
})

void t.test('uses no connection of the pool, and leaves none open', { skip }, async (t) => {
  const server = await startPostgres(t)
  const pool = createPool(t, server.port)
  const node = await startEngine(t, postgresEngine(pool))
  t.equal(pool.totalCount, 0)
  await node.stop()
  await until(async () => (await server.query(
    "SELECT FROM pg_stat_activity WHERE application_name = 'fastify-websock'"
  )).length === 0)
})

void t.test('names the remedy for a read replica', { skip }, async (t) => {
  const standby = await startStandby(t, await startPostgres(t))
  const { reasons } = await startEngine(t, postgresEngine(createPool(t, standby.port)), 'down')
  t.match(reasons, [{ message: /connects to the primary, not to a read replica/ }])
})

void t.test('recovers history, ids and pending messages from a dump', { skip }, async (t) => {
  const [source, target] = await Promise.all([startPostgres(t), startPostgres(t)])
  const pool = createPool(t, source.port)
  const before = await startPostgresRooms(t, pool)
  const position = await before.broadcastOnce(1, 'first')
  await before.emit('a', 2)
  await before.app.close()
  await broadcastInSql(pool, 3)

  await target.run('pg_restore', '--exit-on-error', await dump(t, source))

  const after = await startPostgresRooms(t, createPool(t, target.port))
  const client = await join(t, after, `/rooms/a?since=${position}`)
  t.equal(client.joined.recovered, true)
  t.strictSame(await readNumbers(client, 2), [2, 3])
  t.equal(await after.broadcastOnce(1, 'first'), position)
})

void t.test('works on a restored schema-only dump', { skip }, async (t) => {
  const server = await startPostgres(t)
  const pool = createPool(t, server.port)
  await (await startEngine(t, postgresEngine(pool))).stop()
  await server.run('pg_restore', '--clean', await dump(t, server, '--schema-only'))
  const client = await join(t, await startPostgresRooms(t, pool), '/rooms/a')
  await broadcastInSql(pool, 1)
  t.strictSame(await readNumbers(client, 1), [1])
})

void t.test('notifies followers when an older dump is restored under them', { skip }, async (t) => {
  const server = await startPostgres(t)
  const node = await startPostgresRooms(t, createPool(t, server.port))
  const [dumped] = await node.emit('a', 1)
  const file = await dump(t, server)
  const client = await join(t, node, '/rooms/a')
  const [lost] = await node.emit('a', 2)

  await retryDeadlocks(() => server.run('pg_restore', '--clean', '--single-transaction', file))

  t.equal((await client.closed).code, 1012)
  t.strictSame(await recoversFrom(t, node, dumped, lost), [false, false])
})

void t.test('reinstalls a schema that was dropped', { skip }, async (t) => {
  const server = await startPostgres(t)
  const node = await startEngine(t, postgresEngine(createPool(t, server.port)))
  await retryDeadlocks(() => server.query('DROP SCHEMA websock CASCADE'))
  await node.isUp(1)
  await t.resolves(node.publish('topic', 1))
})

void t.test('recovers clients after a failover that lost nothing', { skip }, async (t) => {
  const { node, replicate, failOver } = await startReplicated(t)
  const [position] = await node.emit('a', 1, 2)
  await failOver(await replicate())
  await node.emit('a', 3)
  const client = await join(t, node, `/rooms/a?since=${position}`)
  t.equal(client.joined.recovered, true)
  t.strictSame(await readNumbers(client, 2), [2, 3])
})

void t.test('after a failover that lost data, notifies clients and keeps new messages', {
  skip
}, async (t) => {
  const { node, replicate, failOver } = await startReplicated(t)
  const client = await join(t, node, '/rooms/a')
  const [replicated] = await node.emit('a', 1)
  const standby = await replicate()
  await node.emit('a', 2)
  await readNumbers(client, 1)
  const { position: lost } = await client.nextJson<RoomMessage>()

  await failOver(standby)
  await broadcastInSql(createPool(t, standby.port), 3)
  await until(async () => (await standby.query('TABLE websock.entries')).length === 2)

  t.equal((await client.closed).code, 1012)
  t.strictSame(await recoversFrom(t, node, replicated, lost), [false, false])
  t.strictSame(await readNumbers(await join(t, node, '/rooms/a?last=10'), 2), [1, 3])
})

/** Starts a node that reaches its primary through a proxy. */
async function startReplicated (t: Teardown) {
  const primary = await startPostgres(t)
  const proxy = await startProxy(t, primary.port)
  const node = await startPostgresRooms(t, createPool(t, proxy.port))

  /** Returns a standby that has everything so far, and receives nothing more. */
  async function replicate (): Promise<PostgresServer> {
    const standby = await startStandby(t, primary)
    await standby.configure('primary_conninfo', '')
    await until(async () => (await standby.query('TABLE pg_stat_wal_receiver')).length === 0)
    return standby
  }

  async function failOver (standby: PostgresServer): Promise<void> {
    await primary.stop()
    await until(() => !node.app.websock.ready())
    await standby.query('SELECT pg_promote()')
    proxy.targetPort = standby.port
    await until(() => node.app.websock.ready())
  }

  return { node, replicate, failOver }
}

function recoversFrom (
  t: Teardown, node: TestServer, ...positions: unknown[]
): Promise<boolean[]> {
  return Promise.all(positions.map(async (position) =>
    (await join(t, node, `/rooms/a?since=${String(position)}`)).joined.recovered))
}

/** A transaction that drops the tables can deadlock with a poll, and is then rolled back. */
async function retryDeadlocks (drop: () => Promise<unknown>): Promise<void> {
  await until(() => drop().then(() => true, (error) => {
    if (/deadlock detected/.test(String(error))) return false
    throw error
  }))
}

/** Returns the path of a new dump. */
async function dump (t: Teardown, server: PostgresServer, ...args: string[]): Promise<string> {
  const file = joinPath(createFolder(t), 'dump')
  await server.run('pg_dump', '--format=custom', `--file=${file}`, ...args)
  return file
}

async function terminateEngines (server: PostgresServer): Promise<void> {
  await server.query(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity
    WHERE application_name = 'fastify-websock'`)
}

/** Starts a server whose role `app` needs TLS and the password `secret`. */
async function startTlsServer (t: Teardown): Promise<PostgresServer> {
  const server = await startPostgres(t)
  await server.query("CREATE ROLE app LOGIN SUPERUSER PASSWORD 'secret'")
  for (const [name, content] of [['server.crt', HTTPS.cert], ['server.key', HTTPS.key]] as const) {
    await writeFile(joinPath(server.folder, name), content, { mode: 0o600 })
    await giveToServer(joinPath(server.folder, name))
  }
  await writeFile(joinPath(server.folder, 'pg_hba.conf'), `
    host all test 127.0.0.1/32 trust
    hostssl all app 127.0.0.1/32 scram-sha-256`)
  await server.configure('ssl', 'on')
  return server
}
