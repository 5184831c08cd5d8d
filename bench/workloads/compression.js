'use strict'

const { measureTable } = require('../harness/table')
const { COMPRESSION_ROWS } = require('./rows')

const REQUESTERS = 100

/** How long other connections wait while the server compresses many large replies. */
module.exports = {
  name: 'compression',
  groups: [],
  async * run (context) {
    yield {
      name: 'compression',
      title: `Longest stall while ${REQUESTERS} clients each get a compressed reply of 200 kB`,
      unit: 'ms',
      better: 'lower',
      columns: [{ name: 'all replies, ms', key: 'totalMs' }],
      ...(await measureTable({
        ...context,
        rows: COMPRESSION_ROWS,
        connections: 1 + REQUESTERS,
        ask: () => ['stall', {}]
      }))
    }
  }
}
