'use strict'

const { measureTable } = require('../harness/table')
const { POLLING_ROWS } = require('./rows')

const CONNECTIONS = 64

/** The requests of the `requests` workload, over HTTP long polling. */
module.exports = {
  name: 'polling',
  groups: [],
  async * run (context) {
    for (const inFlight of [1, 32]) {
      yield {
        name: `polling, ${inFlight}`,
        title: `CPU time per request over long polling, ${CONNECTIONS} connections, ` +
          `${inFlight} in flight on each`,
        unit: 'CPU µs',
        better: 'lower',
        ...await measureTable({
          ...context,
          rows: POLLING_ROWS,
          connections: CONNECTIONS,
          isCpu: true,
          warmUpMs: 2 * context.mode.firstSliceMs,
          ask: ({ server }) => ['polledRequests', { protocol: server, inFlight }]
        })
      }
    }
  }
}
