'use strict'

const { startRedis } = require('../harness/redis')
const { measureResidents } = require('../harness/open-connections')
const { measureTable } = require('../harness/table')
const { COME_BACK_ROWS, KEPT_MEMORY_ROWS, KEPT_ROWS } = require('./rows')

const RETURNING = 1000
const MISSED = 100

async function * measureBroadcasts (context, where, broker) {
  for (const receivers of [1, 1000]) {
    yield {
      name: `kept, ${receivers}${where}`,
      title: `CPU time of a message to one of ${receivers.toLocaleString('en')} subscribers` +
        where,
      unit: 'CPU µs',
      better: 'lower',
      ...(await measureTable({
        ...context,
        rows: KEPT_ROWS.map((row) => ({ ...row, options: { ...row.options, ...broker } })),
        connections: receivers,
        isCpu: true,
        ask: () => ['kept', { count: receivers === 1 ? 64 : 1 }]
      }))
    }
  }
}

/** Kept topics: a broadcast, many clients that come back, and the memory of a message. */
module.exports = {
  name: 'kept',
  groups: [],
  async * run (context) {
    const { load, mode } = context
    yield * measureBroadcasts(context, '', {})
    const redis = await startRedis().catch(() => undefined)
    try {
      if (redis !== undefined) {
        yield * measureBroadcasts(context, ', over Redis', { redisPath: redis.path })
      }
    } finally {
      await redis?.stop()
    }
    yield {
      name: 'kept, come back',
      title: `${RETURNING.toLocaleString('en')} clients come back together, for ${MISSED} ` +
        'messages each',
      unit: 'ms',
      better: 'lower',
      ...(await measureTable({
        ...context,
        rows: COME_BACK_ROWS,
        ask: (_row, target) => ['comeBack', { target, clients: RETURNING, count: MISSED }]
      }))
    }
    yield {
      name: 'kept, memory',
      title: 'Memory of each kept message of 80 bytes',
      unit: 'heap, bytes',
      better: 'lower',
      ...(await measureResidents({
        load,
        rows: KEPT_MEMORY_ROWS,
        rounds: mode.freshRounds,
        connections: 1,
        async measure ({ server }) {
          const before = await server.memory()
          const count = await server.keep()
          return { value: ((await server.memory()).heap - before.heap) / count }
        }
      }))
    }
  }
}
