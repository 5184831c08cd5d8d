import { existsSync, readdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { parse } from 'yaml'
import { METRICS } from '../../src/metrics/descriptions.ts'
import * as errors from '../../src/server/errors.ts'
import type { Rule } from '../../src/server/options/check.ts'
import {
  COMPRESS_OPTIONS, DRAIN_OPTIONS, PLUGIN_OPTIONS, RATE_LIMIT_OPTIONS
} from '../../src/server/options/options.ts'
import { channels } from '../../src/server/telemetry/channels.ts'
import { CONNECTION_LOG_FIELDS } from '../../src/server/telemetry/connection-log.ts'
import { closeCodes } from '../../src/wire/close-codes.ts'
import { firstTable, linksOf, PACKED_PAGES, readPage, ROOT, tableUnder } from './pages.ts'

interface Described { readonly name: string, readonly byDefault: string, readonly effect: string }

const { PAGES, fillIn, readOptions } = require('../../scripts/write-options.js') as {
  PAGES: string[]
  fillIn: (page: string) => string
  readOptions: (file: string, name: string) => Described[]
}

void t.test('docs/reference/errors.md has each error code with its status, and no other', async (t) => {
  const documented = [...readPage('docs/reference/errors.md')
    .matchAll(/^(?:- )?`(FST_WEBSOCK_\w+)`(?: \((\d+)\))?/gm)]
    .map(([, code, status = '500']) => `${code} ${status}`)
  const defined = Object.entries(errors).map(([name, Constructor]) => {
    const error = new Constructor()
    t.equal(error.code, name)
    return `${name} ${error.statusCode}`
  })
  t.strictSame(documented.sort(), defined.sort())
})

void t.test('docs/reference/errors.md has each close code by its name, and no other', async (t) => {
  const documented = tableUnder('Close codes', readPage('docs/reference/errors.md'))
    .map(([name, code]) => [name?.replaceAll('`', ''), Number(code)])
  t.strictSame(documented, Object.entries(closeCodes))
})

void t.test('docs/reference/cheatsheet.md names each callback and call', (t) => {
  const page = readPage('docs/reference/cheatsheet.md')
  for (const [file = '', interfaces = ''] of [
    ['server/handler/handler.ts', 'HandlerWithHandleIn|Callbacks'],
    ['server/handler/context.ts', 'BaseContext|Context'],
    ['server/handler/ref.ts', 'Ref'],
    ['server/plugin/websock.ts', 'Websock'],
    ['client/types.ts', 'Client|ClientOptions|LinkOptions|QueueOptions|RequestOptions']
  ]) {
    const declaration = new RegExp(
      `^(?:export )?(?:interface|class) (?:${interfaces})\\b[^]*?^}`, 'gm'
    )
    const [...names] = (readPage(`src/${file}`).match(declaration) ?? []).join('\n')
      .matchAll(/^ {2}(?:readonly )?(?!constructor|toJSON)([a-z]\w+)\??(?::| =| \(|<)/gim)
    t.ok(names.length > 3, file)
    for (const [, name = ''] of names) t.ok(RegExp(`\\b${name}\\b`).test(page), `${file}: ${name}`)
  }
  t.end()
})

void t.test('the tables of options are those of the comments: `npm run docs:options`', (t) => {
  for (const page of PAGES) t.equal(fillIn(page), readPage(page), page)
  t.end()
})

void t.test('the comment of each option has its default and its bounds', (t) => {
  const tables = {
    ...PLUGIN_OPTIONS,
    ...nested('compress', COMPRESS_OPTIONS),
    ...nested('drain', DRAIN_OPTIONS),
    ...nested('rateLimit', RATE_LIMIT_OPTIONS)
  } as Readonly<Record<string, readonly [Rule, unknown?]>>
  const described = ['WebsocketOptions', 'WebsockOptions']
    .flatMap((name) => readOptions('src/server/options/options.ts', name))
  const names = described.map(({ name }) => name.replaceAll('`', ''))
  t.strictSame(names.sort(), Object.keys(tables).sort())
  for (const { name, byDefault, effect } of described) {
    const [rule, value] = tables[name.replaceAll('`', '')] ?? []
    if (value === undefined) t.match(byDefault, /^(JSON|unlimited|off|all|none|as)\b/, name)
    else t.strictSame(valueOf(byDefault), value, name)
    const [, min, max] = /^an integer from (\d+) to (\d+)$/.exec(rule?.words ?? '') ?? []
    const bounds = [...effect.matchAll(BOUNDS)]
    if (min === undefined) continue
    t.strictSame(bounds.map(([, from = '', to = '']) => [valueOf(from), valueOf(to)]),
      [[Number(min), Number(max)]], `${name}: ${effect}`)
  }
  t.end()
})

void t.test('each sentence stands on one page, and a default that it names is right', (t) => {
  const pages = PACKED_PAGES.filter((page) => page !== 'CHANGELOG.md')
  const owners = new Map<string, string>()
  const options = { ...PLUGIN_OPTIONS, ...nested('drain', DRAIN_OPTIONS) } as
    Readonly<Record<string, readonly unknown[]>>
  for (const page of pages) {
    const text = readPage(page).replace(/```[^]*?```/g, '')
    for (const line of new Set(text.split('\n').map((each) => each.replace(/^[\s-]+/, '')))) {
      if (line.length < 50) continue
      t.notOk(owners.get(line), `${page}: ${line}`)
      owners.set(line, page)
    }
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

// `0 (off) to 1 day`
const BOUNDS = /(\d+)(?: \([\w ]+\))? to (\d+(?:[ ,]\d{3})*(?: [a-zA-Z]+)?)/g
const UNITS: Readonly<Record<string, number>> = {
  KiB: 1024,
  MiB: 1024 ** 2,
  GiB: 1024 ** 3,
  s: 1000,
  hour: 3_600_000,
  day: 86_400_000,
  week: 7 * 86_400_000
}

/** The value that the words of a comment mean: `1 MiB`, `30,000`, `'close'`, `[]`. */
function valueOf (words: string): unknown {
  const [, digits, unit = ''] = /^(\d+(?:[ ,]\d{3})*)(?: ([a-zA-Z]+))?$/.exec(words) ?? []
  if (digits !== undefined) return Number(digits.replace(/[ ,]/g, '')) * (UNITS[unit] ?? 1)
  return JSON.parse(words.replaceAll('`', '').replaceAll("'", '"'))
}

void t.test('the grace period for Kubernetes is as long as app.close() can take', async (t) => {
  const page = readPage('docs/deployment/graceful-shutdown.md')
  const [, manifest = ''] = /```yaml\n([^]*?)```/.exec(page) ?? []
  const { spec } = parse(manifest) as { spec: { terminationGracePeriodSeconds: number } }
  const [, drainMs] = DRAIN_OPTIONS.timeoutMs
  const [, terminateMs] = PLUGIN_OPTIONS.terminateTimeoutMs
  // The wait for the balancer, and the two time limits of an engine: see bridge.ts.
  const longestMs = 5_000 + drainMs + 2 * terminateMs + 2 * 5_000
  t.ok(spec.terminationGracePeriodSeconds * 1000 >= longestMs)
})

void t.test('the table of promises names tests that exist', async (t) => {
  const rows = tableUnder('Promises and their tests', readPage('test/README.md'))
  t.ok(rows.length > 40)
  for (const [promise = '', file = ''] of rows) {
    for (const [, name = ''] of file.matchAll(/`([^`]+)`/g)) {
      t.ok(existsSync(join(ROOT, 'test', name)), `${promise}: ${name}`)
    }
    if (!promise.startsWith('**')) t.match(file, /`/, promise)
  }
})

void t.test('docs/deployment/security.md has the first figures of test/hostile/results.md', async (t) => {
  const rows = tableUnder('Test results', readPage('docs/deployment/security.md'))
  const measured = firstTable(readPage('test/hostile/results.md'))
  t.ok(rows.length > 6)
  for (const row of rows) t.strictSame(row, measured.find(([name]) => name === row[0]))
})

void t.test('each log line has one row, and its text is in src/', async (t) => {
  const source = readdirSync(join(ROOT, 'src'), { recursive: true })
    .filter((name) => String(name).endsWith('.ts'))
    .map((name) => readPage(join('src', String(name))).replace(/' \+\n\s*'/g, ''))
    .join('\n')
  const rows = readPage('docs/reference/log-messages.md')
    .matchAll(/^\| (.+?) \| (?:debug|info|warn|error)/gm)
  const lines = [...rows].map(([, message = '']) => message)
  t.ok(lines.length > 20)
  t.equal(new Set(lines).size, lines.length)
  for (const line of lines) t.ok(source.includes(line.replace(/^… ?|: …$/g, '')), line)
})

void t.test('docs/deployment/security.md names only options that exist', async (t) => {
  // Words in camel case are options of the plugin, except these.
  const others = new Set([
    'trustProxy', 'setErrorHandler', 'requestTimeout', 'maxLength', 'maxItems'
  ])
  const words = [...readPage('docs/deployment/security.md').matchAll(/`([a-z]+[A-Z][A-Za-z]*)`/g)]
  t.ok(words.length > 20)
  for (const [, word = ''] of words) t.ok(word in PLUGIN_OPTIONS || others.has(word), word)
})

void t.test('each advisory of test/docs/advisories.md has tests that exist', async (t) => {
  const own = readPage('test/docs/advisories.test.ts')
  const rows = firstTable(readPage('test/docs/advisories.md'))
  t.ok(rows.length >= 12)
  for (const [ids = '', , , tests = ''] of rows) {
    t.match(tests, /\.test\.ts`$/, ids)
    for (const [, name = ''] of tests.matchAll(/`([^`]+)`/g)) {
      t.ok(existsSync(join(ROOT, 'test', name)), `${ids}: ${name}`)
    }
    if (!tests.includes('`docs/advisories.test.ts`')) continue
    for (const [id] of ids.matchAll(/[A-Z]+-[\w-]+/g)) t.ok(own.includes(id), id)
  }
})

const OBSERVING = readPage('docs/deployment/observability.md')

void t.test('docs/deployment/observability.md has each metric with its labels, and no other', (t) => {
  const namesIn = (cell = ''): string[] =>
    [...cell.matchAll(/`(\w+)`/g)].map(([, name = '']) => name)
  const rows = tableUnder('Metrics', OBSERVING).flatMap(([labels, names]) =>
    namesIn(names).map((name) => ({
      name: name.replace('websocket_', ''),
      type: name.endsWith('_total') ? 'counter' : 'gauge',
      labels: namesIn(labels)
    })))
  const byName = (one: { name?: unknown }, other: { name?: unknown }): number =>
    String(one.name) < String(other.name) ? -1 : 1
  t.strictSame(
    rows.sort(byName),
    METRICS.map(({ name, type, labels }) => ({ name, type, labels: [...labels] })).sort(byName)
  )
  t.end()
})

void t.test('docs/deployment/observability.md has each channel, and no other', (t) => {
  const rows = [...OBSERVING.matchAll(/^\| `(fastify-websock:[\w:]+)` \|/gm)]
    .map(([, name]) => name)
  t.strictSame(rows.sort(), Object.values(channels).map(({ name }) => name).sort())
  t.match(OBSERVING, /tracingChannel\('fastify-websock:callback'\)/)
  t.end()
})

void t.test('docs/deployment/observability.md has each field, and no other', (t) => {
  const rows = tableUnder('Connection log', OBSERVING)
    .flatMap(([names = '']) => names.replaceAll('`', '').split(', '))
  t.strictSame(rows, CONNECTION_LOG_FIELDS)
  t.end()
})

interface Manifest {
  version: string
  scripts: Record<string, string>
  packages: Record<string, Manifest>
  peerDependencies: unknown
}

const manifest = JSON.parse(readPage('package.json')) as Manifest

void t.test('package.json, package-lock.json and CHANGELOG.md have one version', async (t) => {
  const lock = JSON.parse(readPage('package-lock.json')) as Manifest
  const [, newest] = /^## (\S+)/m.exec(readPage('CHANGELOG.md')) ?? []
  const { version, peerDependencies } = manifest
  t.strictSame([lock.version, lock.packages['']?.version, newest], [version, version, version])
  t.strictSame(lock.packages['']?.peerDependencies, peerDependencies)
})

void t.test('the packed file has the name that the pages install', async (t) => {
  for (const page of ['README.md', 'docs/getting-started/tutorial.md']) {
    const names = readPage(page).match(/fastify-websock-[\w.-]+\.tgz/g)
    t.strictSame(names, [`fastify-websock-${manifest.version}.tgz`], page)
  }
})

void t.test('CONTRIBUTING.md names files and scripts that exist', async (t) => {
  const page = readPage('CONTRIBUTING.md')
  let found = 0
  let folder = ''
  for (const [, text = ''] of page.matchAll(/`([^`\n]+)`/g)) {
    const path = /^(src|test|docs|example|scripts)\/[\w./-]*$/.test(text)
      ? text
      : /^[\w-]+\.ts$/.test(text) ? join(folder, text) : undefined
    if (path === undefined) continue
    found++
    t.ok(existsSync(join(ROOT, path)), path)
    folder = path.endsWith('/') ? path : dirname(path)
  }
  t.ok(found > 40, `${found} paths`)
  for (const { path } of linksOf('CONTRIBUTING.md')) t.ok(existsSync(join(ROOT, path)), path)
  for (const [, script = ''] of page.matchAll(/npm run ([\w:-]+)/g)) {
    t.ok(manifest.scripts[script], `npm run ${script}`)
  }
  for (const [, file = ''] of page.matchAll(/npx tap (?:--\S+ )*(test\/\S+\.ts)/g)) {
    t.ok(existsSync(join(ROOT, file)), file)
  }
})

void t.test('the workflow runs .ci/run, and the templates are valid YAML', async (t) => {
  const workflow = parse(readPage('.github/workflows/ci.yml')) as {
    jobs: Record<string, { steps: Array<{ run?: string }> }>
  }
  const commands = Object.values(workflow.jobs).flatMap(({ steps }) => steps.map(({ run }) => run))
  t.ok(commands.includes('bash .ci/run'))
  t.ok(existsSync(join(ROOT, '.ci/run')))
  for (const name of readdirSync(join(ROOT, '.github/ISSUE_TEMPLATE'))) {
    t.type(parse(readPage(`.github/ISSUE_TEMPLATE/${name}`)), Object, name)
  }
})
