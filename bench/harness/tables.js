'use strict'

const NOTEWORTHY_SHARE = 0.1
const MAX_REASON_LENGTH = 120

/** Formats one table for the terminal. */
function formatTable (table) {
  const { title, better, unit, rows, leftOut } = table
  const columns = [
    ['', (row) => row.name],
    ['ratio', (row) => formatRatio(row.ratio.median)],
    ['spread', (row) => `${formatRatio(row.ratio.min)}–${formatRatio(row.ratio.max)}`],
    [unit, (row) => formatFigure(row.value)],
    [
      'p50 / p99 µs',
      (row) =>
        row.latencyMicroseconds &&
        `${formatFigure(row.latencyMicroseconds.p50)} / ` +
        `${formatFigure(row.latencyMicroseconds.p99)}`
    ],
    ...(table.columns ?? []).map(({ name, key }) => [name, (row) => formatFigure(row.more[key])]),
    ['server CPU', (row) => formatShare(row.serverCpu)],
    ['load CPU', (row) => formatShare(row.loadCpu)],
    ['', formatNote]
  ].filter(([, read], index) => index === 0 || rows.some((row) => read(row)))
  const lines = [
    columns.map(([head]) => head),
    ...rows.map((row) => columns.map(([, read]) => read(row) ?? ''))
  ]
  return [
    `${title} (baseline: ${rows[0]?.name ?? 'none'}; ${better} is better)`,
    ...alignColumns(lines).map((cells) => `  ${cells.join('  ')}`.trimEnd()),
    ...(table.othersCpu >= NOTEWORTHY_SHARE
      ? [`  other processes used ${formatShare(table.othersCpu)} of a core`]
      : []),
    ...leftOut.map(({ name, reason, isSkipped }) =>
      `  ${isSkipped ? 'skipped' : 'failed'}: ${name}: ${shorten(reason)}`)
  ].join('\n')
}

function formatNote ({ note, noise, loadWasLimit }) {
  return [
    note,
    noise ? 'shows the noise' : undefined,
    loadWasLimit ? 'limited by the load generator' : undefined
  ]
    .filter(Boolean)
    .join('; ')
}

/** Some errors list every valid option, which would not fit on a line. */
function shorten (reason) {
  return reason.length > MAX_REASON_LENGTH ? `${reason.slice(0, MAX_REASON_LENGTH)}…` : reason
}

function formatRatio (ratio) {
  return ratio.toFixed(2)
}

function formatShare (share) {
  return share === undefined ? undefined : `${Math.round(share * 100)}%`
}

function formatFigure (value) {
  return value === undefined ? undefined : roundFigure(value).toLocaleString('en')
}

/** Rounds to three significant digits, or four from 1,000 up. */
function roundFigure (value) {
  return Number(value.toPrecision(value >= 1000 ? 4 : 3))
}

function formatMarkdown (head, body) {
  return [head, head.map(() => '---'), ...body]
    .map((cells) => `| ${cells.join(' | ')} |`)
    .join('\n')
}

/** Pads the cells of each column to one width. Text is left-aligned, and figures right-aligned. */
function alignColumns (lines) {
  const widths = lines[0].map((_, column) => Math.max(...lines.map((line) => line[column].length)))
  const isText = (column) => column === 0 || lines[0][column] === ''
  return lines.map((line) =>
    line.map((cell, column) =>
      isText(column) ? cell.padEnd(widths[column]) : cell.padStart(widths[column])
    )
  )
}

module.exports = { formatFigure, formatMarkdown, formatRatio, formatShare, formatTable }
