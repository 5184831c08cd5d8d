'use strict'

const { measureTable } = require('../harness/table')
const { KEPT_JOIN_ROWS, PLAIN_JOIN_ROWS } = require('./rows')

const RECEIVERS = 1000

const TABLES = [
  { name: 'joins, plain', topic: 'a plain topic', rows: PLAIN_JOIN_ROWS },
  { name: 'joins', topic: 'a kept topic', rows: KEPT_JOIN_ROWS }
]

/** Fan-out to clients that have joined a topic, against a route that subscribes them in `init`. */
module.exports = {
  name: 'joins',
  groups: [],
  async * run (context) {
    for (const { name, topic, rows } of TABLES) {
      yield {
        name,
        title: `CPU time per message on ${topic} with ${RECEIVERS.toLocaleString('en')} clients`,
        unit: 'CPU µs',
        better: 'lower',
        ...await measureTable({
          ...context,
          rows,
          connections: RECEIVERS,
          isCpu: true,
          ask: () => ['joined', { count: 1 }]
        })
      }
    }
  }
}
