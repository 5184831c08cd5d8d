import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { basename, dirname, join, relative, resolve } from 'node:path'
import t from 'tap'
import ts from 'typescript'

const src = resolve(__dirname, '../src')

interface Import { readonly from: string, readonly to: string, readonly typeOnly: boolean }

/**
 * What each layer may import: own files by their path below src or src/server, then packages by
 * name, as parts of a regular expression. `type:` allows only types.
 */
const RULES: Readonly<Record<string, readonly [ours: string, packages: string]>> = {
  wire: ['', ''],
  errors: ['', '@fastify/error'],
  deprecated: ['errors', 'node:util'],
  'foreign-value': ['', ''],
  log: ['foreign-value', ''],
  options: [
    'deprecated wire/codec errors pubsub/engine transport/send-queue-owner ' +
    'telemetry/connection-log upgrade/(handshake|origin)',
    'node:util type:fastify'
  ],
  telemetry: [
    'errors log foreign-value connection/(handler|result)',
    'node:diagnostics_channel type:node:http type:fastify'
  ],
  'event-loop': ['', ''],
  questions: ['errors event-loop', 'node:crypto'],
  history: ['', ''],
  'async-context': ['', 'node:async_hooks'],
  protocol: ['wire/.*', 'node:(buffer|zlib)'],
  transport: ['wire/.* protocol/.* errors event-loop', 'node:(net|stream)'],
  connection: [
    'deprecated wire/.* protocol/deflate transport/.* errors log foreign-value event-loop ' +
    'questions async-context options/(check|options) telemetry/.*',
    'node:.* type:fastify'
  ],
  messages: [
    'wire/.* errors foreign-value connection/(handler|letter|result|route-context)',
    'node:util/types secure-json-parse'
  ],
  engines: ['errors history options/check pubsub/engine', 'node:.*'],
  pubsub: [
    'wire/.* errors history log foreign-value event-loop questions async-context ' +
    'connection/(system-message|topic) options/(check|options) telemetry/(channels|stats)',
    'node:.* secure-json-parse'
  ],
  asyncapi: [
    'wire/.* errors messages/.* options/check plugin/(plugin|route) connection/handler',
    'node:.* type:fastify fastify-plugin'
  ],
  client: ['wire/.*', ''],
  upgrade: ['wire/.* protocol/.* errors event-loop telemetry/telemetry', 'node:.* type:fastify'],
  plugin: [
    'deprecated wire/.* errors log foreign-value event-loop options/.* upgrade/.* protocol/.* ' +
    'transport/.* connection/.* messages/.* pubsub/.* telemetry/.*',
    'node:.* type:fastify fastify-plugin find-my-way ' +
    '@fastify/(websocket|ajv-compiler|fast-json-stringify-compiler)'
  ],
  metrics: ['errors options/check telemetry/stats', 'type:fastify fastify-plugin prom-client'],
  index: ['(?!(asyncapi|client|metrics|testing|engines)/).*', ''],
  testing: ['.*', 'node:.* (type:)?(ws|fastify)']
}

const files = readdirSync(src, { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.ts'))
  .map((name) => name.replaceAll('\\', '/'))
  .sort()
const imports = files.flatMap(readImports)

void t.test('each layer imports only what it may', async (t) => {
  t.ok(imports.length > 50, 'imports are found')
  t.strictSame(files.filter((file) => RULES[layerOf(file)] === undefined), [], 'files without a layer')
  t.strictSame(imports.filter((line) => !isAllowed(line)).map(show), [])
})

void t.test('there is no import circle, except of types in one folder', async (t) => {
  t.strictSame(findCircle(imports.filter(ties)), [])
})

void t.test('no file except the entries only re-exports', async (t) => {
  const entry = /^((asyncapi|client|metrics|testing|testing\/engines)\/)?index\.ts$/
  const barrels = files.filter((file) => /^export (type )?(\*|\{[^}]*\}) from/m.test(read(file)))
  t.strictSame(barrels.filter((file) => !entry.test(file)), [])
})

void t.test('a file has 400 lines at most, with one class or function 600', async (t) => {
  t.strictSame(files.filter((file) => isTooLong(read(file))), [])
})

void t.test('each folder has a README that names each of its files', async (t) => {
  const unnamed = files.filter((file) => {
    const readme = join(src, dirname(file), 'README.md')
    const text = existsSync(readme) ? readFileSync(readme, 'utf8') : ''
    return file.includes('/') && !text.includes(`\`${basename(file)}\``)
  })
  t.strictSame(unnamed, [])
})

void t.test('the rules of this test refuse forbidden imports', async (t) => {
  const line = (from: string, to: string): Import => ({ from: `${from}.ts`, to, typeOnly: false })
  const types = (from: string, to: string): Import => ({ ...line(from, to), typeOnly: true })
  const refused = [
    line('wire/frame', 'node:buffer'),
    line('wire/frame', 'errors'),
    types('connection/connection', 'plugin/route'),
    line('connection/connection', 'pubsub/pubsub'),
    line('connection/connection', 'fastify'),
    line('messages/receive', 'connection/connection'),
    line('client/client', 'node:events'),
    line('plugin/plugin', 'client/client'),
    line('plugin/plugin', 'asyncapi/asyncapi'),
    line('asyncapi/document', 'plugin/drain'),
    line('index', 'asyncapi/index'),
    line('index', 'testing/index')
  ]
  t.strictSame(refused.filter(isAllowed).map(show), [])
  t.strictSame(findCircle([line('a', 'b'), line('b', 'c'), line('c', 'b')]), ['b', 'c', 'b'])
  t.strictSame(findCircle([line('a', 'b'), line('a', 'c'), line('b', 'd'), line('c', 'd')]), [])
  t.strictSame([types('a/b', 'a/c'), types('a/b', 'c/d'), line('a/b', 'a/c')].map(ties), [
    false, true, true
  ])
  const file = (lines: number, exports: number): string =>
    'export class A {}\n'.repeat(exports) + '//\n'.repeat(lines - exports)
  t.strictSame([file(400, 2), file(401, 2), file(600, 1), file(601, 1)].map(isTooLong), [
    false, true, false, true
  ])
})

function read (file: string): string {
  return readFileSync(join(src, file), 'utf8')
}

/** The path of a file below src/server, or below src. */
function shorten (file: string): string {
  return file.replace(/^server\//, '')
}

function layerOf (path: string): string {
  const file = shorten(path)
  return (file.includes('/') ? file.split('/')[0] : file.replace(/\.ts$/, '')) ?? ''
}

/**
 * Every import, re-export and `import()` of a file: own files by their path below src without
 * `.ts`, packages by name.
 */
function readImports (file: string): Import[] {
  const found: Import[] = []
  const add = (specifier: string, typeOnly: boolean): void => {
    const own = relative(src, resolve(src, dirname(file), specifier)).replaceAll('\\', '/')
    const to = specifier.startsWith('.') ? shorten(own).replace(/\.ts$/, '') : specifier
    found.push({ from: shorten(file), to, typeOnly })
  }
  const visit = (node: ts.Node): void => {
    if (ts.isImportDeclaration(node)) add(nameIn(node.moduleSpecifier), isTypeImport(node))
    else if (ts.isExportDeclaration(node) && node.moduleSpecifier !== undefined) {
      add(nameIn(node.moduleSpecifier), node.isTypeOnly)
    } else if (ts.isImportTypeNode(node)) add(nameIn(node.argument), true)
    else if (ts.isCallExpression(node) && /^(import|require)$/.test(node.expression.getText())) {
      add(nameIn(node.arguments[0]!), false)
    }
    ts.forEachChild(node, visit)
  }
  visit(ts.createSourceFile(file, read(file), ts.ScriptTarget.ES2022, true))
  return found
}

function nameIn (quoted: ts.Node): string {
  return quoted.getText().slice(1, -1)
}

/** Tells whether an import is of types only: `import type`, or `type` before each name. */
function isTypeImport ({ importClause }: ts.ImportDeclaration): boolean {
  const names = importClause?.namedBindings
  return importClause?.isTypeOnly === true || (
    importClause?.name === undefined && names !== undefined && ts.isNamedImports(names) &&
    names.elements.every((element) => element.isTypeOnly)
  )
}

function isAllowed ({ from, to, typeOnly }: Import): boolean {
  const layer = layerOf(from)
  const [ours, packages] = RULES[layer] ?? ['', '']
  const allows = (rule: string, name: string): boolean =>
    new RegExp(`^(${rule.replaceAll(' ', '|')})$`).test(name)
  const isOurs = files.map(shorten).includes(`${to}.ts`) || RULES[layerOf(to)] !== undefined
  if (isOurs) return layerOf(to) === layer || allows(ours, to)
  return allows(packages, to) || (typeOnly && allows(packages, `type:${to}`))
}

/** False for an import of types in one folder: two files of one subject may name each other. */
function ties ({ from, to, typeOnly }: Import): boolean {
  return !typeOnly || dirname(from) !== dirname(to)
}

/** One subject may be longer. */
function isTooLong (text: string): boolean {
  const lines = text.trimEnd().split('\n')
  const subjects = lines.filter((line) => /^export (async )?(class|function) /.test(line))
  return lines.length > (subjects.length === 1 ? 600 : 400)
}

/** The files of the first circle, with the first file repeated at the end. Empty without one. */
function findCircle (lines: readonly Import[]): string[] {
  const done = new Set<string>()
  const search = (file: string, path: readonly string[]): string[] => {
    if (path.includes(file)) return [...path.slice(path.indexOf(file)), file]
    if (done.has(file)) return []
    done.add(file)
    for (const { from, to } of lines) {
      const circle = from === `${file}.ts` ? search(to, [...path, file]) : []
      if (circle.length > 0) return circle
    }
    return []
  }
  const circles = lines.map(({ from }) => search(from.replace(/\.ts$/, ''), []))
  return circles.find(({ length }) => length > 0) ?? []
}

function show ({ from, to, typeOnly }: Import): string {
  return `${from} imports ${typeOnly ? 'types of ' : ''}${to}`
}
