'use strict'

const { measureOpenConnections } = require('../harness/open-connections')
const { TOPICS, TOPICS_PER_CONNECTION } = require('../servers/topics')
const { SUBSCRIPTION_ROWS } = require('./rows')

/** Memory per subscription, excluding the connection itself. */
module.exports = {
  name: 'subscriptions',
  groups: [],
  async * run ({ load, mode }) {
    const subscriptions = mode.openConnections * TOPICS_PER_CONNECTION
    const measure = async ({ server }) => {
      const before = await server.memory()
      await server.subscribe()
      const after = await server.memory()
      return {
        value: (after.heap - before.heap) / subscriptions,
        more: { rss: (after.rss - before.rss) / subscriptions }
      }
    }
    yield {
      name: 'subscriptions',
      title: `Memory per subscription, ${mode.openConnections.toLocaleString('en')} ` +
        `connections with ${TOPICS_PER_CONNECTION} of ${TOPICS.toLocaleString('en')} topics each`,
      unit: 'heap, bytes',
      better: 'lower',
      columns: [{ name: 'RSS, bytes', key: 'rss' }],
      ...(await measureOpenConnections({
        load,
        against: mode.against,
        rows: SUBSCRIPTION_ROWS,
        rounds: mode.freshRounds,
        connections: mode.openConnections,
        measure
      }))
    }
  }
}
