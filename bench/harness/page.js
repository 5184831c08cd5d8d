'use strict'

const { formatFigure, formatMarkdown } = require('./tables')

const PREFIX = 'app: '
const FLOOR = 'bare ws'

/** The heading of each row of the `app` workloads, in the order of the page's columns. */
const COLUMNS = {
  'ours, zod': 'fastify-websock, zod',
  'ours, TypeBox': 'fastify-websock, TypeBox',
  tRPC: 'tRPC',
  oRPC: 'oRPC',
  'socket.io': 'socket.io',
  'Fastify route': 'Fastify route',
  [FLOOR]: 'bare `ws`'
}

/**
 * Formats the tables of docs/deployment/performance.md. Returns an empty string if none was
 * measured.
 */
function formatPage (tables) {
  const own = tables.filter(({ name, rows }) =>
    name.startsWith(PREFIX) && rows.some((row) => row.name === FLOOR))
  const cpu = own.filter(({ unit }) => unit === 'CPU µs')
    .map(({ name, rows }) => toLine(name.slice(PREFIX.length), rows, formatRatio))
  const heap = own.filter(({ name }) => name === `${PREFIX}heap`).flatMap(({ rows }) => [
    toLine('Idle', rows, ({ value }) => formatFigure(value)),
    toLine('In one room', rows, ({ more }) => formatFigure(more.joined))
  ])
  return [
    formatSection('CPU time relative to bare `ws`', 'Operation', cpu),
    formatSection('Heap per connection in kilobytes', 'Connection', heap)
  ].filter(Boolean).join('\n\n')
}

function toLine (label, rows, format) {
  return { label, figures: new Map(rows.map((row) => [row.name, format(row)])) }
}

function formatSection (title, firstHeading, lines) {
  if (lines.length === 0) return ''
  const names = Object.keys(COLUMNS).filter((name) => lines.some((line) => line.figures.has(name)))
  const body = lines.map(({ label, figures }) => [
    label,
    ...names.map((name) => figures.get(name) ?? '')
  ])
  const head = [firstHeading, ...names.map((name) => COLUMNS[name])]
  return `### ${title}\n\n${formatMarkdown(head, body)}`
}

/** The reference shows its time instead of 1.00, so that a reader can estimate the others. */
function formatRatio ({ name, value, ratio }) {
  return name === FLOOR ? `${formatFigure(value)} µs` : ratio.median.toFixed(2)
}

module.exports = { formatPage }
