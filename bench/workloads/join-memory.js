'use strict'

const { measureOpenConnections } = require('../harness/open-connections')
const { JOINS_PER_CLIENT } = require('../load/rooms')
const { JOIN_MEMORY_ROWS } = require('./rows')

/** Memory per join, excluding the connection itself. */
module.exports = {
  name: 'join-memory',
  groups: [],
  async * run ({ load, mode }) {
    const connections = mode.openConnections
    const measure = async ({ server, row }) => {
      const before = await server.memory()
      await load.ask('joinRooms', { group: row.name })
      const after = await server.memory()
      return { value: (after.heap - before.heap) / connections / JOINS_PER_CLIENT }
    }
    yield {
      name: 'join-memory',
      title: `Memory per join, ${connections.toLocaleString('en')} connections with ` +
        `${JOINS_PER_CLIENT} joins each`,
      unit: 'heap, bytes',
      better: 'lower',
      ...await measureOpenConnections({
        load,
        against: mode.against,
        rows: JOIN_MEMORY_ROWS,
        rounds: mode.freshRounds,
        connections,
        measure
      })
    }
  }
}
