'use strict'

const { measureTable } = require('../harness/table')
const { JOIN_ROWS } = require('./rows')

const RECEIVERS = 1000

/** Fan-out on a kept topic: clients that have joined it, against `ws.follow` in `init`. */
module.exports = {
  name: 'joins',
  groups: [],
  async * run (context) {
    yield {
      name: 'joins',
      title: `Fan-out on a kept topic to ${RECEIVERS.toLocaleString('en')} clients`,
      unit: 'messages/s',
      better: 'higher',
      ...await measureTable({
        ...context,
        rows: JOIN_ROWS,
        connections: RECEIVERS,
        ask: ({ joins = false }) => [joins ? 'joined' : 'kept', { count: 1 }]
      })
    }
  }
}
