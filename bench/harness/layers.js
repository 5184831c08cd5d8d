'use strict'

const { formatFigure, formatMarkdown, formatRatio } = require('./tables')

const PREFIX = 'layers: '
const BASELINE = 'socket.io'

/** Formats the README's table of `layers`. Returns an empty string if it was not measured. */
function formatLayers (tables) {
  const own = tables.filter(({ name, rows }) =>
    name.startsWith(PREFIX) && rows[0]?.name === BASELINE)
  if (own.length === 0) return ''
  // The last table has every layer.
  const names = own.at(-1).rows.map(({ name }) => name)
  const head = ['Layer', ...own.flatMap(({ name }) => [name.slice(PREFIX.length), 'Added'])]
  const body = names.map((name) => [name, ...own.flatMap(({ rows }) => formatCells(rows, name))])
  return `### CPU time by layer, relative to socket.io\n\n${formatMarkdown(head, body)}`
}

/** Returns the ratio of a row, and its difference from the layer below. */
function formatCells (rows, name) {
  const index = rows.findIndex((row) => row.name === name)
  if (index === -1) return ['', '']
  const { value, ratio, noise } = rows[index]
  if (index === 0) return [`${formatFigure(value)} µs`, '']
  const total = formatRatio(ratio.median)
  if (noise) return [total, '']
  // From the rounded ratios, so that the column adds up.
  const below = index === 1 ? 0 : formatRatio(rows[index - 1].ratio.median)
  return [total, formatRatio(Number(total) - Number(below))]
}

module.exports = { formatLayers }
