'use strict'

const { startRedis } = require('../harness/redis')
const { measureInTurn, withServers } = require('../harness/rounds')
const { measureTable } = require('../harness/table')
const { ENGINE_ROWS, LOG_ROWS, PROCESSES_ROWS } = require('./rows')

const RECEIVERS = 10
const COUNT = 64
const PUBLICATIONS = 10_000

/** `use(server)` resolves with a measurement. */
function measureEngines (rows, rounds, use) {
  return withServers(rows, (serverOf) => {
    const measure = async (row) => use(await serverOf(row))
    return measureInTurn({ rows, rounds, open: measure, measure })
  })
}

/** Two processes on one machine: broadcasts to clients, the engines alone, and their logs. */
module.exports = {
  name: 'two-processes',
  groups: [],
  async * run (context) {
    const redis = await startRedis()
    const withRedis = (rows) => rows.map((row) => ({
      ...row, options: { ...row.options, redisPath: redis.path }
    }))
    try {
      yield {
        name: 'two-processes',
        title: `Across two processes of one machine: bursts of ${COUNT}, to ` +
          `${RECEIVERS} receivers`,
        unit: 'messages/s',
        better: 'higher',
        ...(await measureTable({
          ...context,
          rows: withRedis(PROCESSES_ROWS),
          connections: RECEIVERS,
          sliceMs: context.mode.quietSliceMs,
          ask: ({ socketIo = false }) => ['across', { socketIo, count: COUNT }]
        }))
      }
      yield {
        name: 'two-processes, engines alone',
        title: 'Publications of 200 bytes from one process to another, without clients',
        unit: 'publications/s',
        better: 'higher',
        ...(await measureEngines(withRedis(ENGINE_ROWS), context.mode.rounds,
          async (server) => ({ value: await server.measurePublish(PUBLICATIONS) })))
      }
      yield {
        name: 'two-processes, logs alone',
        title: 'Kept messages of 200 bytes, appended and read in batches of 100',
        unit: 'appended/s',
        better: 'higher',
        columns: [
          { name: 'unbatched/s', key: 'single' },
          { name: 'read/s', key: 'reads' },
          { name: 'max event loop delay, ms', key: 'pause' }
        ],
        ...(await measureEngines(withRedis(LOG_ROWS), context.mode.rounds,
          (server) => server.measureLog(PUBLICATIONS)))
      }
    } finally {
      await redis.stop()
    }
  }
}
