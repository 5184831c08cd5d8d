'use strict'

const { measureOpenConnections } = require('../harness/open-connections')
const { IDLE_ROWS } = require('./rows')

/**
 * Memory per idle connection, as the slope between two sizes. The first connections also make V8
 * grow its young generation, which is a fixed cost.
 */
module.exports = {
  name: 'idle-memory',
  groups: [],
  async * run ({ load, mode }) {
    const [smaller, larger] = mode.idleConnections
    const added = larger - smaller
    const measure = async ({ server, row }) => {
      const before = await server.memory()
      await load.ask('open', { group: row.name, target: server.target, count: added })
      const after = await server.memory()
      return {
        value: (after.rss - before.rss) / added / 1000,
        more: { heap: (after.heap - before.heap) / added / 1000 }
      }
    }
    yield {
      name: 'idle-memory',
      title: `Memory per further idle connection, from ${smaller.toLocaleString('en')} to ` +
        larger.toLocaleString('en'),
      unit: 'RSS, kB',
      better: 'lower',
      columns: [{ name: 'heap, kB', key: 'heap' }],
      ...(await measureOpenConnections({
        load,
        against: mode.against,
        rows: IDLE_ROWS,
        rounds: mode.freshRounds,
        connections: smaller,
        measure
      }))
    }
  }
}
