'use strict'

const { measureTable } = require('../harness/table')
const { BINARY_ROWS, LARGE_JSON_ROWS } = require('./rows')

/** The servers share a core, and each needs time for many major garbage collections. */
const SLICE_FACTOR = 14

const MESSAGES = [
  { name: 'large-json', title: 'Typed JSON, 200 kB', rows: LARGE_JSON_ROWS, connections: 16 },
  { name: 'binary', title: 'Binary echo, 16 KiB', rows: BINARY_ROWS, connections: 64 },
  { name: 'large', title: 'Binary echo, 200 kB', rows: BINARY_ROWS, connections: 16 }
]

const HEAPS = [
  { heap: "app's heap", hasAppHeap: true },
  { heap: 'empty heap', hasAppHeap: false }
]

/** The server's CPU time per echo of a large message, with an app's heap and with an empty one. */
module.exports = MESSAGES.map(({ name, title, rows, connections }) => ({
  name,
  groups: ['echo', 'large-messages'],
  async * run (context) {
    for (const { heap, hasAppHeap } of HEAPS) {
      yield {
        name: `${name}, ${heap}`,
        title: `${title}, ${heap}, ${connections} connections: CPU time per message`,
        unit: 'CPU µs',
        better: 'lower',
        ...await measureTable({
          ...context,
          rows: rows.map((row) => ({ ...row, options: { ...row.options, hasAppHeap } })),
          connections,
          isCpu: true,
          isSideBySide: true,
          warmUpMs: context.mode.firstSliceMs,
          sliceMs: SLICE_FACTOR * context.mode.sliceMs,
          // Each workload is named after its payload, unless the row has a format of its own.
          ask: ({ payload = name }) => ['echo', { payload, inFlight: 1 }]
        })
      }
    }
  }
}))
