'use strict'

const SECTIONS = require('./summary-layout')
const { formatFigure, formatMarkdown, formatRatio, formatShare } = require('./tables')

/** Returns `{ section, workload, ...cells }` for each line of the summary that was measured. */
function buildSummary (tables) {
  return SECTIONS.flatMap(({ title, columns, lines, shows }) => lines.flatMap((line) => {
    const rows = tables.find(({ name }) => name === line.table)?.rows ?? []
    const cells = Object.keys(columns).map((key) => {
      const row = rows.find(({ name }) => name === line.rows[key])
      return [key, row === undefined ? '' : formatCell(row, shows?.[key] ?? line.show)]
    })
    if (cells.every(([, text]) => text === '')) return []
    return [{ section: title, workload: line.workload, ...Object.fromEntries(cells) }]
  }))
}

function formatCell ({ ratio, value, more }, show) {
  if (show === 'ratio') return formatSpread(ratio)
  return formatFigure(show === 'value' ? value : more[show])
}

/** Formats a ratio with its range. The median is omitted if the range is wider than it. */
function formatSpread ({ median, min, max }) {
  if (min === max) return formatRatio(median)
  const range = `${formatRatio(min)}–${formatRatio(max)}`
  return max - min > median ? `unstable: ${range}` : `${formatRatio(median)} (${range})`
}

/** Formats the summary as Markdown tables. */
function formatSummary (summary) {
  return SECTIONS.flatMap(({ title, columns }) => {
    const lines = summary.filter(({ section }) => section === title)
    if (lines.length === 0) return []
    const head = ['Workload', ...Object.values(columns)]
    const body = lines.map((line) =>
      [line.workload, ...Object.keys(columns).map((key) => line[key])])
    return [`### ${title}\n\n${formatMarkdown(head, body)}`]
  }).join('\n\n')
}

/** Describes the measurement error: the A/A ratios, and the load from other processes. */
function formatNoise (tables) {
  const othersCpu = Math.max(...tables.map((table) => table.othersCpu))
  const others = `Other processes used up to ${formatShare(othersCpu)} of a core.`
  const ratios = tables
    .flatMap(({ rows }) => rows.filter(({ noise }) => noise))
    .map(({ ratio }) => ratio)
  if (ratios.length === 0) return others
  const range = (values) =>
    `${formatRatio(Math.min(...values))}–${formatRatio(Math.max(...values))}`
  return `Identical servers (A/A) had ratios of ${range(ratios.map(({ median }) => median))}, ` +
    `and ${range(ratios.flatMap(({ min, max }) => [min, max]))} in single launches.\n${others}`
}

module.exports = { buildSummary, formatNoise, formatSummary }
