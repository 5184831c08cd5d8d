import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { parse } from 'yaml'
import { PAGES, fillIn, readOptions } from '../../scripts/write-options.ts'
import { METRICS, POLLING_METRICS, PROCEDURE_METRICS } from '../../src/metrics/descriptions.ts'
import * as errors from '../../src/server/errors.ts'
import type { Rule } from '../../src/server/options/check.ts'
import {
  COMPRESS_OPTIONS, DRAIN_OPTIONS, PLUGIN_OPTIONS, RATE_LIMIT_OPTIONS
} from '../../src/server/options/options.ts'
import { channels } from '../../src/server/telemetry/channels.ts'
import { CONNECTION_LOG_FIELDS } from '../../src/server/options/log-fields.ts'
import { closeCodes } from '../../src/wire/close-codes.ts'
import { PACKED_PAGES, readPage, ROOT, tableUnder } from '../helpers/manual/pages.ts'

void t.test('the error reference lists exactly the error codes and statuses', async (t) => {
  const documented = [...readPage('docs/reference/errors.md')
    .matchAll(/^\| `(FST_WEBSOCK_\w+)` \| (\d+) \|/gm)]
    .map(([, code, status]) => `${code} ${status}`)
  const defined = Object.entries(errors).map(([name, Constructor]) => {
    const error = new Constructor()
    t.equal(error.code, name)
    return `${name} ${error.statusCode}`
  })
  t.strictSame(documented.sort(), defined.sort())
})

void t.test('the error reference lists exactly the close codes', async (t) => {
  const documented = tableUnder('Close codes', readPage('docs/reference/errors.md'))
    .map(([name, code]) => [name?.replaceAll('`', ''), Number(code)])
  t.strictSame(documented, Object.entries(closeCodes))
})

void t.test('the option lists match the docblocks (`npm run docs:options`)', (t) => {
  for (const page of PAGES) t.equal(fillIn(page), readPage(page), page)
  t.end()
})

void t.test('the docblock of each option states its default and its range', (t) => {
  const tables = {
    ...PLUGIN_OPTIONS,
    ...nested('compress', COMPRESS_OPTIONS),
    ...nested('drain', DRAIN_OPTIONS),
    ...nested('rateLimit', RATE_LIMIT_OPTIONS)
  } as Readonly<Record<string, readonly [Rule, unknown?]>>
  const described = ['WebsocketOptions', 'WebsockOptions']
    .flatMap((name) => readOptions('src/server/options/options.ts', name))
  const names = described.map(({ name }) => name)
  t.strictSame(names.sort(), Object.keys(tables).sort())
  for (const { name, byDefault, effect } of described) {
    const [rule, value] = tables[name] ?? []
    if (value === undefined) t.match(byDefault, /^(JSON|unlimited|off|all|none|as)\b/, name)
    else t.strictSame(valueOf(byDefault), value, name)
    const [, min, max] = /^an integer from (\d+) to (\d+)$/.exec(rule?.expected ?? '') ?? []
    const bounds = [...effect.matchAll(BOUNDS)]
    if (min === undefined) continue
    t.strictSame(bounds.map(([, from = '', to = '']) => [valueOf(from), valueOf(to)]),
      [[Number(min), Number(max)]], `${name}: ${effect}`)
  }
  t.end()
})

void t.test('the defaults that pages mention are correct', (t) => {
  const pages = PACKED_PAGES.filter((page) => page !== 'CHANGELOG.md')
  const options = { ...PLUGIN_OPTIONS, ...nested('drain', DRAIN_OPTIONS) } as
    Readonly<Record<string, readonly unknown[]>>
  for (const page of pages) {
    const text = readPage(page).replace(/```[^]*?```/g, '')
    for (const [mention, name = '', value = ''] of text.matchAll(NAMED_DEFAULT)) {
      if (name in options) t.strictSame(valueOf(value), options[name]?.[1], `${page}: ${mention}`)
    }
  }
  t.end()
})

// `maxMessageBytes` (1 MiB)
const NAMED_DEFAULT = /`([\w.]+)` \((\d+(?:[ ,]\d{3})*(?: (?:[KM]iB|s))?)\b/g

function nested (name: string, table: object): object {
  return Object.fromEntries(Object.entries(table).map(([key, row]) => [`${name}.${key}`, row]))
}

// `0 (off) to 1 day`, `1 byte to 8 MiB`
const BOUNDS = /(\d+)(?: \([\w ]+\)| byte| ms)? to (\d+(?:[ ,]\d{3})*(?: [a-zA-Z]+)?)/g
const UNITS: Readonly<Record<string, number>> = {
  KiB: 1024,
  MiB: 1024 ** 2,
  GiB: 1024 ** 3,
  s: 1000,
  hour: 3_600_000,
  day: 86_400_000,
  week: 7 * 86_400_000
}

/** Parses a value as the manual writes it: `1 MiB`, `30,000`, `'close'`, `[]`. */
function valueOf (words: string): unknown {
  const [, digits, unit = ''] = /^(\d+(?:[ ,]\d{3})*)(?: ([a-zA-Z]+))?$/.exec(words) ?? []
  if (digits !== undefined) return Number(digits.replace(/[ ,]/g, '')) * (UNITS[unit] ?? 1)
  return JSON.parse(words.replaceAll('`', '').replaceAll("'", '"'))
}

void t.test('the grace period for Kubernetes covers the longest app.close()', async (t) => {
  const page = readPage('example/recipes/supervisors.md')
  const [, manifest = ''] = /```yaml\n([^]*?)```/.exec(page) ?? []
  const { spec } = parse(manifest) as { spec: { terminationGracePeriodSeconds: number } }
  const [, drainMs] = DRAIN_OPTIONS.timeoutMs
  const [, terminateMs] = PLUGIN_OPTIONS.terminateTimeoutMs
  // The delay for the load balancer, and the engine's two timeouts in bridge.ts.
  const longestMs = 5_000 + drainMs + 2 * terminateMs + 2 * 5_000
  t.ok(spec.terminationGracePeriodSeconds * 1000 >= longestMs)
})

void t.test('each documented log message is listed once and exists in src/', async (t) => {
  const source = readdirSync(join(ROOT, 'src'), { recursive: true })
    .filter((name) => String(name).endsWith('.ts'))
    .map((name) => readPage(join('src', String(name))).replace(/' \+\n\s*['`]/g, ''))
    .join('\n')
    .replaceAll('\\`', '`')
  const rows = readPage('docs/reference/log-messages.md')
    .matchAll(/^\| (.+?) \| (?:debug|info|warn|error)\b/gm)
  const lines = [...rows].map(([, message = '']) => message)
  t.ok(lines.length > 20)
  t.equal(new Set(lines).size, lines.length)
  for (const line of lines) t.ok(source.includes(line.replace(/^… ?|: …$/g, '')), line)
})

const METRICS_PAGE = readPage('docs/reference/metrics.md')

void t.test('the reference lists exactly the metrics and their labels', (t) => {
  const rows = [...METRICS_PAGE.matchAll(/^ {2}- `websocket_(\w+)(?:\{([\w,]+)\})?`$/gm)]
    .map(([, name = '', labels]) => ({
      name,
      type: name.endsWith('_total') ? 'counter' : 'gauge',
      labels: labels?.split(',') ?? []
    }))
  const byName = (one: { name?: unknown }, other: { name?: unknown }): number =>
    String(one.name) < String(other.name) ? -1 : 1
  t.strictSame(
    rows.sort(byName),
    [...METRICS, ...POLLING_METRICS, ...PROCEDURE_METRICS]
      .map(({ name, type, labels }) => ({ name, type, labels: [...labels] }))
      .sort(byName)
  )
  t.end()
})

void t.test('the reference lists exactly the diagnostics channels', (t) => {
  const rows = [...METRICS_PAGE.matchAll(/^\| `(fastify-websock:[\w:]+)` \|/gm)]
    .map(([, name]) => name)
  t.strictSame(rows.sort(), Object.values(channels).map(({ name }) => name).sort())
  t.match(METRICS_PAGE, /tracingChannel\('fastify-websock:callback'\)/)
  t.end()
})

void t.test('the monitoring page lists exactly the fields of the connection log', (t) => {
  const rows = tableUnder('Connection log', readPage('docs/deployment/observability.md'))
    .flatMap(([names = '']) => names.replaceAll('`', '').split(', '))
  t.strictSame(rows, CONNECTION_LOG_FIELDS)
  t.end()
})
