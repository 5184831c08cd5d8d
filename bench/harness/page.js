'use strict'

const { formatFigure, formatMarkdown, roundFigure } = require('./tables')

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
 * measured. A ratio is that of two printed figures, so that a reader can check it.
 */
function formatPage (tables) {
  const own = tables.filter(({ name, rows }) =>
    name.startsWith(PREFIX) && rows.some((row) => row.name === FLOOR))
  const cpu = own.filter(({ unit }) => unit === 'CPU µs')
    .map(({ name, rows }) => toLine(name.slice(PREFIX.length), rows, ({ value }) => value))
  const heap = own.filter(({ name }) => name === `${PREFIX}heap`).flatMap(({ rows }) => [
    toLine('Idle', rows, ({ value }) => value),
    toLine('In one room', rows, ({ more }) => more.joined)
  ])
  const formatRatio = (figure, figures) => (figure / figures.get(FLOOR)).toFixed(2)
  return [
    formatSection('CPU time in microseconds', 'Operation', cpu, formatFigure),
    formatSection('CPU time relative to bare `ws`', 'Operation', cpu, formatRatio),
    formatSection('Heap per connection in kilobytes', 'Connection', heap, formatFigure)
  ].filter(Boolean).join('\n\n')
}

function toLine (label, rows, read) {
  return { label, figures: new Map(rows.map((row) => [row.name, roundFigure(read(row))])) }
}

function formatSection (title, firstHeading, lines, format) {
  if (lines.length === 0) return ''
  const names = Object.keys(COLUMNS).filter((name) => lines.some((line) => line.figures.has(name)))
  const body = lines.map(({ label, figures }) => [
    label,
    ...names.map((name) => figures.has(name) ? format(figures.get(name), figures) : '')
  ])
  const head = [firstHeading, ...names.map((name) => COLUMNS[name])]
  return `### ${title}\n\n${formatMarkdown(head, body)}`
}

module.exports = { formatPage }
