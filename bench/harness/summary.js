'use strict'

const { alignColumns, formatFigure, formatRatio, formatShare } = require('./tables')

const AJV_BY_HAND = '@fastify/websocket + ajv, by hand'
const BY_HAND = '@fastify/websocket'

/** The rows of the summary: which figures of which table stand in them. */
const SUMMARY = [
  { workload: 'typed JSON, ping-pong', table: 'json, ping-pong', byHand: AJV_BY_HAND },
  { workload: 'typed JSON, pipelined', table: 'json, pipelined', byHand: AJV_BY_HAND },
  { workload: 'text echo, pipelined', table: 'text, pipelined', byHand: BY_HAND },
  { workload: '16 KiB binary', table: 'binary', byHand: BY_HAND },
  {
    workload: 'upgrade + echo + close, against @fastify/websocket',
    table: 'set-up',
    byHand: BY_HAND
  },
  { workload: 'memory per idle connection', table: 'idle-memory', byHand: BY_HAND, unit: 'kB' },
  { workload: 'fan-out to 1 000', table: 'fan-out, 1000 × 1', byHand: BY_HAND },
  { workload: 'the same, eight messages a tick', table: 'fan-out, 1000 × 8', byHand: BY_HAND },
  {
    workload: 'p99 of a quiet connection beside a flooding one',
    table: 'quiet-beside-flood',
    byHand: BY_HAND
  },
  { workload: 'two nodes over Redis, against socket.io', table: 'two-nodes' },
  { workload: 'two nodes over PostgreSQL, against socket.io', table: 'postgres' },
  { workload: 'a network that drops, CPU time against socket.io', table: 'drops' }
]

const HEAD = ['workload', 'by hand (@fastify/websocket + ajv)', 'ours']

/** The lines of the summary, of what was measured. */
function buildSummary (tables) {
  return SUMMARY.flatMap(({ workload, table: name, byHand, unit }) => {
    const table = tables.find((each) => each.name === name)
    if (table === undefined) return []
    const figureOf = (rowName) => {
      const row = table.rows.find((each) => each.name === rowName)
      if (row === undefined) return ''
      return unit === undefined
        ? formatSpread(row.ratio)
        : `${formatFigure(row.value)} ${unit}; ${formatSpread(row.ratio)}`
    }
    return [{ workload, byHand: figureOf(byHand), ours: figureOf('ours') }]
  })
}

/** A ratio and its spread. Where that is larger than the ratio itself there is no figure. */
function formatSpread ({ median, min, max }) {
  const range = `${formatRatio(min)} to ${formatRatio(max)}`
  return max - min > median ? `unsteady: ${range}` : `${formatRatio(median)} (${range})`
}

/** A table for people and for Markdown. */
function formatSummary (lines) {
  const [head, ...rest] = alignColumns([
    HEAD,
    ...lines.map(({ workload, byHand, ours }) => [workload, byHand, ours])
  ])
  const row = (cells) => `| ${cells.join(' | ')} |`
  return [row(head), row(head.map((cell) => '-'.repeat(cell.length))), ...rest.map(row)].join('\n')
}

/**
 * How far the figures can be trusted: where the rows came out that are measured against themselves,
 * and who else was busy.
 */
function formatNoise (tables) {
  const ratios = tables
    .flatMap(({ rows }) => rows.filter(({ noise }) => noise))
    .map(({ ratio }) => ratio)
  const range = (values) =>
    `${formatRatio(Math.min(...values))}–${formatRatio(Math.max(...values))}`
  const against = 'Servers measured against themselves: ' +
    `${range(ratios.map(({ median }) => median))}, single launches ` +
    `${range(ratios.flatMap(({ min, max }) => [min, max]))}.`
  return `${against} Other processes meanwhile: up to ` +
    `${formatShare(Math.max(...tables.map(({ othersCpu }) => othersCpu)))} of a core.`
}

module.exports = { buildSummary, formatNoise, formatSummary }
