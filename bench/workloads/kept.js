'use strict'

const { startRedis } = require('../harness/redis')
const { measureOpenConnections } = require('../harness/open-connections')
const { measureTable } = require('../harness/table')
const { REPLAY_ROWS, KEPT_MEMORY_ROWS, KEPT_ROWS } = require('./rows')

const REPLAY_CLIENTS = 1000
const MISSED = 100

async function * measureBroadcasts (context, where, broker) {
  for (const receivers of [1, 1000]) {
    yield {
      name: `kept, ${receivers}${where}`,
      title: `CPU time per delivered message, subscribers: ${receivers.toLocaleString('en')}` +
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

/** Kept topics: the cost of a broadcast, a replay to many clients, and memory per message. */
module.exports = {
  name: 'kept',
  groups: [],
  async * run (context) {
    const { load, mode } = context
    yield * measureBroadcasts(context, '', {})
    yield {
      name: 'kept, replay',
      title: `${REPLAY_CLIENTS.toLocaleString('en')} clients reconnect at once and receive ` +
        `${MISSED} missed messages each`,
      unit: 'ms',
      better: 'lower',
      ...(await measureTable({
        ...context,
        rows: REPLAY_ROWS,
        ask: (_row, target) => ['replay', { target, clients: REPLAY_CLIENTS, count: MISSED }]
      }))
    }
    yield {
      name: 'kept, memory',
      title: 'Memory per kept message of 80 bytes',
      unit: 'heap, bytes',
      better: 'lower',
      ...(await measureOpenConnections({
        load,
        against: mode.against,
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
    // Last, so that the other tables are measured without Redis too.
    const redis = await startRedis()
    try {
      yield * measureBroadcasts(context, ', over Redis', { redisPath: redis.path })
    } finally {
      await redis.stop()
    }
  }
}
