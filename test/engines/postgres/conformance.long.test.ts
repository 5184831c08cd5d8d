import t from 'tap'
import { postgresEngine } from '../../../src/engines/postgres-engine.ts'
import type { EngineHarness } from '../../../src/testing/engines/index.ts'
import { forkEngines, runConformance } from '../../helpers/brokers/engines.ts'
import {
  createPool, startPostgres, startStandby, type PostgresServer
} from '../../helpers/brokers/postgres.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { testTwoNodes } from '../../helpers/pubsub/two-nodes.ts'
import type { Teardown } from '../../helpers/server.ts'
import { UNTIMED_CASES } from '../frozen-broker.ts'

const skip = skipWithout('postgres')
// Each test has its own server.
t.jobs = 2

const HISTORY_TABLES = ['topics', 'entries', 'marks', 'senders']

void t.test('postgresEngine conforms', { skip }, async (t) => {
  runConformance(t, await createHarness(t), UNTIMED_CASES)
})

void t.test('two nodes over PostgreSQL', { skip }, async (t) => {
  const pool = createPool(t, (await startPostgres(t)).port)
  await testTwoNodes(t, () => postgresEngine(pool))
})

/** Engines connect through a proxy, which stands for the address that a failover moves. */
async function createHarness (t: Teardown): Promise<EngineHarness> {
  let primary = await startPostgres(t)
  let former = primary
  const proxy = await startProxy(t, primary.port)
  const pool = createPool(t, proxy.port)
  return {
    hasLog: true,
    addsOnce: true,
    hasClear: true,
    hasAges: true,
    createEngine: () => postgresEngine(pool),
    engineProcess: forkEngines(t, 'postgres', proxy.port),
    restartBroker: () => primary.restartEmpty(),
    freezeBroker: () => primary.freeze(),
    thawBroker: () => primary.thaw(),
    snapshotLog: () => snapshotHistory(primary),
    async promoteOther () {
      former = primary
      primary = await startStandby(t, former)
      await primary.query('SELECT pg_promote()')
      proxy.targetPort = primary.port
    },
    demoteFormer: () => former.configure('default_transaction_read_only', 'on'),
    async refuseForAMoment () {
      await primary.configure('default_transaction_read_only', 'on')
      await primary.query('SELECT pg_sleep(1)')
      await primary.configure('default_transaction_read_only', 'off')
    }
  }
}

/** Copies the history, and returns a function that restores the copy. */
async function snapshotHistory (server: PostgresServer): Promise<() => Promise<void>> {
  const forEachTable = async (sql: (table: string) => string): Promise<void> => {
    await server.query(HISTORY_TABLES.map(sql).join(';'))
  }
  await forEachTable((table) => `CREATE TABLE copy_of_${table} AS TABLE websock.${table}`)
  return () => forEachTable((table) => `
    DELETE FROM websock.${table};
    INSERT INTO websock.${table} TABLE copy_of_${table};
    DROP TABLE copy_of_${table}`)
}
