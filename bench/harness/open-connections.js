'use strict'

const { measurePairs } = require('./pairs')
const { measureInTurn } = require('./rounds')
const { startServer } = require('./server')

const WARM_UP_CONNECTIONS = 200

/**
 * Measures servers with many open connections. Each measurement starts a new server.
 *
 * `measure({ server, row, bytesPerConnection })` returns the result. `bytesPerConnection` has the
 * growth of RSS and heap per connection, after garbage collection.
 */
function measureOpenConnections (options) {
  return measurePairs(options.rows, options.against, (rows) => measureRows({ ...options, rows }))
}

function measureRows ({ load, rows, rounds, connections, measure }) {
  const live = async (row) => {
    const server = await startServer(row)
    const open = (count) => load.ask('open', { group: row.name, target: server.target, count })
    const close = () => load.ask('close', { group: row.name })
    try {
      // Warm up, so that lazily loaded and compiled code is not attributed to the connections.
      await open(WARM_UP_CONNECTIONS)
      await close()
      const before = await server.memory()
      await open(connections)
      const after = await server.memory()
      const bytesPerConnection = {
        rss: (after.rss - before.rss) / connections,
        heap: (after.heap - before.heap) / connections
      }
      return await measure({ server, row, bytesPerConnection })
    } finally {
      await close()
      await server.stop()
    }
  }
  return measureInTurn({ rows, rounds, open: () => {}, measure: live })
}

module.exports = { measureOpenConnections }
