'use strict'

const { measureTable } = require('../harness/table')
const { QUIET_ROWS } = require('./rows')

const QUIET_CONNECTIONS = 8

/** The latency of quiet connections while another keeps 512 messages in flight. */
module.exports = {
  name: 'quiet-beside-flood',
  groups: [],
  async * run (context) {
    const { mode } = context
    yield {
      name: 'quiet-beside-flood',
      title: `Latency of ${QUIET_CONNECTIONS} quiet connections while another floods the server`,
      unit: 'p99 µs',
      better: 'lower',
      columns: [
        { name: 'p50 µs', key: 'p50' },
        { name: 'flood, messages/s', key: 'flooded' }
      ],
      ...(await measureTable({
        ...context,
        rows: QUIET_ROWS,
        connections: 1 + QUIET_CONNECTIONS,
        sliceMs: mode.quietSliceMs,
        ask: () => ['quiet', {}]
      }))
    }
  }
}
