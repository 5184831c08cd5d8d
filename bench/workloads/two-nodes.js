'use strict'

const { startRedis } = require('../harness/redis')
const { measureTable } = require('../harness/table')
const { ACROSS_ROWS } = require('./rows')

const RECEIVERS = 10
const COUNT = 64

/** Broadcasts from one node, over Redis, to the clients of another node. */
module.exports = {
  name: 'two-nodes',
  groups: [],
  async * run (context) {
    const redis = await startRedis()
    try {
      yield {
        name: 'two-nodes',
        title: `Across two nodes over Redis: bursts of ${COUNT}, to ${RECEIVERS} receivers`,
        unit: 'messages/s',
        better: 'higher',
        ...(await measureTable({
          ...context,
          rows: ACROSS_ROWS.map((row) => ({
            ...row,
            options: { ...row.options, redisPort: redis.port }
          })),
          connections: RECEIVERS,
          sliceMs: context.mode.quietSliceMs,
          ask: ({ socketIo = false }) => ['across', { socketIo, count: COUNT }]
        }))
      }
    } finally {
      await redis.stop()
    }
  }
}
