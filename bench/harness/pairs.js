'use strict'

const { resolve } = require('node:path')

/**
 * Measures the rows as one table. With the `checkout` of `--against`, it instead compares each row
 * of this library on Node with the same row in that checkout.
 */
async function measurePairs (rows, checkout, measure) {
  if (checkout === undefined) return measure(rows)
  const measured = []
  for (const row of rows.filter(isComparable)) {
    try {
      measured.push(await measure(buildPair(row, checkout)))
    } catch (error) {
      // The baseline has failed, usually because the other checkout lacks the feature.
      const leftOut = [{ name: `${row.name}, before`, reason: error.message, isSkipped: true }]
      measured.push({ rows: [], leftOut, othersCpu: 0 })
    }
  }
  return {
    rows: measured.flatMap((each) => each.rows),
    leftOut: measured.flatMap((each) => each.leftOut),
    othersCpu: Math.max(0, ...measured.map((each) => each.othersCpu))
  }
}

function isComparable ({ server, runtime = 'node', noise = false, note }) {
  return server === 'ours' && runtime === 'node' && !noise && note === undefined
}

/** Returns three rows: the other checkout, the other checkout again (A/A), and this checkout. */
function buildPair (row, checkout) {
  const before = { ...row, options: { ...row.options, checkout: resolve(checkout) } }
  return [
    { ...before, name: `${row.name}, before` },
    { ...before, name: `${row.name}, before, again (A/A)`, noise: true },
    { ...row, name: `${row.name}, now` }
  ].map(withOwnGroup)
}

/** Servers in the same `localEngine` group would receive each other's messages. */
function withOwnGroup (row, index) {
  const { group } = row.options
  if (group === undefined) return row
  return { ...row, options: { ...row.options, group: `${group}-${index}` } }
}

module.exports = { measurePairs }
