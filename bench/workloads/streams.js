'use strict'

const { measureTable } = require('../harness/table')
const { STREAM_ROWS } = require('./rows')

const CONNECTIONS = 16

const PACES = [
  { name: 'streams', isPaced: false, source: 'that never waits' },
  { name: 'streams, paced', isPaced: true, source: 'that yields once per event loop turn' }
]

/** Async generators whose validated messages are sent to one client each. */
module.exports = {
  name: 'streams',
  groups: [],
  async * run (context) {
    for (const { name, isPaced, source } of PACES) {
      yield {
        name,
        title: `CPU time per message, ${CONNECTIONS} streams from a generator ${source}`,
        unit: 'CPU µs',
        better: 'lower',
        ...await measureTable({
          ...context,
          rows: STREAM_ROWS,
          connections: CONNECTIONS,
          isCpu: true,
          ask: ({ server }) => ['streams', { protocol: server, isPaced }]
        })
      }
    }
  }
}
