'use strict'

const { measureOpenConnections } = require('../harness/open-connections')
const { IDLE_ROWS } = require('./rows')

/** Memory per idle connection. */
module.exports = {
  name: 'idle-memory',
  groups: [],
  async * run ({ load, mode }) {
    const measure = ({ bytesPerConnection: { rss, heap } }) => ({
      value: rss / 1000,
      more: { heap: heap / 1000 }
    })
    yield {
      name: 'idle-memory',
      title: `Memory per idle connection, with ${mode.openConnections.toLocaleString('en')}`,
      unit: 'RSS, kB',
      better: 'lower',
      columns: [{ name: 'heap, kB', key: 'heap' }],
      ...(await measureOpenConnections({
        load,
        against: mode.against,
        rows: IDLE_ROWS,
        rounds: mode.freshRounds,
        connections: mode.openConnections,
        measure
      }))
    }
  }
}
