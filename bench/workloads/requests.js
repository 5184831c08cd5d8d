'use strict'

const { measureTable } = require('../harness/table')
const { REQUEST_ROWS } = require('./rows')

const CONNECTIONS = 64

/** Validated requests and responses with async handlers. */
module.exports = {
  name: 'requests',
  groups: [],
  async * run (context) {
    for (const inFlight of [1, 32]) {
      yield {
        name: `requests, ${inFlight}`,
        title: `CPU time per request, ${CONNECTIONS} connections, ${inFlight} in flight on each`,
        unit: 'CPU µs',
        better: 'lower',
        ...await measureTable({
          ...context,
          rows: REQUEST_ROWS,
          connections: CONNECTIONS,
          isCpu: true,
          // These servers run more code than an echo, and take longer to reach a steady speed.
          warmUpMs: 2 * context.mode.firstSliceMs,
          ask: ({ server }) => ['requests', { protocol: server, inFlight }]
        })
      }
    }
  }
}
