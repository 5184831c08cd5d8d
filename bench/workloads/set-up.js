'use strict'

const { measureTable } = require('../harness/table')
const { SET_UP_ROWS } = require('./rows')

/** A connection's whole life: an upgrade with a hook and a query schema, one echo, and a close. */
module.exports = {
  name: 'set-up',
  groups: [],
  async * run (context) {
    const ask = (_row, target) => [
      'setUp',
      { target: { ...target, path: `${target.path}?room=lobby` } }
    ]
    yield {
      name: 'set-up',
      title: 'Upgrade, one echo, close; 16 concurrently',
      unit: 'connections/s',
      better: 'higher',
      ...(await measureTable({
        ...context,
        rows: SET_UP_ROWS,
        sliceMs: context.mode.setUpSliceMs,
        ask
      }))
    }
  }
}
