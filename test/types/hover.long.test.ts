import { readFileSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'
import t from 'tap'
import ts from 'typescript'

// These tests read the built declarations, which are what a user's editor reads.
const root = resolve(import.meta.dirname, '../..')
const dist = join(root, 'dist')

const SAMPLE_PATH = join(import.meta.dirname, 'hover-sample.ts')
const SAMPLE = `
import Fastify from 'fastify'
import { defineWebsocketRoute, topic, typed } from 'fastify-websock'

const room = topic('room', { keep: { messages: 1, ms: 1 } })
const app = Fastify()
app.get('/', {
  schema: {
    websocket: {
      receive: typed<{ event: 'say' } | { event: 'open' }>(),
      send: typed<object>()
    }
  },
  websocketHandler: {
    init: (_args, ws) => [ws.ok(0), ws.push({}, 0), ws.stop()][0],
    mapError: () => {},
    handleIn: () => {},
    handleInfo: (_info, _state, ws) => [ws.ok(0), ws.push({}, 0), ws.stop()][0],
    on: {
      event: {
        say (_message, _state, ws) {
          ws.send({})
          ws.run(() => ws.ask({}))
          ws.append(room, {}, { id: '' })
        },
        open (_message, _state, ws) {
          ws.subscribe('a')
          ws.follow(room)
        }
      }
    }
  }
})
app.websock.subscribe('a', {})
app.websock.broadcast('a', defineWebsocketRoute({
  schema: { websocket: { answer: typed<null>() } },
  websocketHandler: {}
}))
`

const entries = readEntries()
const service = createService([SAMPLE_PATH, ...entries])
const program = service.getProgram() as ts.Program
const checker = program.getTypeChecker()

void t.test('every public export and member has documentation', async (t) => {
  const symbols = findPublicSymbols()
  t.ok(symbols.size > 500, `${symbols.size} names are checked`)
  t.strictSame([...symbols].filter((symbol) => !isDocumented(symbol)).map(locate).sort(), [])
})

/** Each pattern ends with the name that the mouse is over. */
const MAIN_NAMES = [
  'ws.ok', 'ws.push', 'ws.stop', 'ws.send', 'ws.run', 'ws.ask', 'ws.subscribe', 'ws.follow',
  'ws.append', 'websock.broadcast', 'websock.subscribe', '= topic', '  init', '  mapError',
  '  handleIn', '  handleInfo', '  on', ', defineWebsocketRoute'
]

void t.test('hovering over the main names shows a description and an example', async (t) => {
  for (const name of MAIN_NAMES) {
    const uses = [...SAMPLE.matchAll(new RegExp(`${name}(?=[(:])`, 'g'))]
    t.ok(uses.length > 0, `the sample uses ${name}`)
    for (const { index } of uses) {
      const info = service.getQuickInfoAtPosition(SAMPLE_PATH, index + name.length - 1)
      t.not(ts.displayPartsToString(info?.documentation), '', `${name} has a description`)
      t.ok(info?.tags?.some((tag) => tag.name === 'example'), `${name} has an example`)
    }
  }
})

void t.test('hovering over the keys of an inline schema shows a description', async (t) => {
  for (const key of ['websocket', 'receive', 'send', 'answer']) {
    const info = service.getQuickInfoAtPosition(SAMPLE_PATH, SAMPLE.indexOf(` ${key}:`) + 1)
    t.not(ts.displayPartsToString(info?.documentation), '', key)
  }
})

/** Returns the declaration file of each entry in package.json. */
function readEntries (): string[] {
  type Target = string | { types?: string, default: Target }
  const typesOf = (target: Target): string[] => {
    if (typeof target === 'string') return []
    return target.types === undefined ? typesOf(target.default) : [join(root, target.types)]
  }
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  // The main entry only wraps index.d.ts, for `require()`.
  return [join(dist, 'index.d.ts'), ...Object.values<Target>(exports).slice(1).flatMap(typesOf)]
}

function createService (files: string[]): ts.LanguageService {
  const read = (path: string): string | undefined =>
    path === SAMPLE_PATH ? SAMPLE : ts.sys.readFile(path)
  return ts.createLanguageService({
    getScriptFileNames: () => files,
    getScriptVersion: () => '1',
    getScriptSnapshot (path) {
      const text = read(path)
      return text === undefined ? undefined : ts.ScriptSnapshot.fromString(text)
    },
    getCurrentDirectory: () => root,
    getCompilationSettings: () => ({
      module: ts.ModuleKind.ESNext,
      moduleResolution: ts.ModuleResolutionKind.Bundler,
      target: ts.ScriptTarget.ES2022,
      strict: true,
      types: ['node'],
      paths: { 'fastify-websock': [join(dist, 'entry.d.ts')] }
    }),
    getDefaultLibFileName: ts.getDefaultLibFilePath,
    fileExists: (path) => path === SAMPLE_PATH || ts.sys.fileExists(path),
    readFile: read,
    realpath: (path) => ts.sys.realpath?.(path) ?? path
  })
}

/**
 * Returns the exports of the entries, and the members of every type of this package that their
 * declarations or the additions to Fastify's interfaces refer to, directly or indirectly.
 */
function findPublicSymbols (): Set<ts.Symbol> {
  const found = new Set<ts.Symbol>()
  const visited = new Set<ts.Node>()
  const visitDeclarations = (symbol: ts.Symbol): void => {
    for (const node of symbol.declarations ?? []) if (isOurs(node)) visit(node)
  }
  const visit = (node: ts.Node): void => {
    if (visited.has(node) || isHidden(node)) return
    visited.add(node)
    if (ts.isIdentifier(node)) {
      const symbol = checker.getSymbolAtLocation(node)
      if (symbol !== undefined) visitDeclarations(resolveAlias(symbol))
      if (symbol !== undefined && isMemberName(node)) found.add(symbol)
    }
    ts.forEachChild(node, visit)
  }
  for (const entry of entries) {
    const module = checker.getSymbolAtLocation(program.getSourceFile(entry) as ts.SourceFile)
    for (const symbol of checker.getExportsOfModule(module as ts.Symbol).map(resolveAlias)) {
      // A namespace, such as `errorCodes`, has no declaration to put a comment on.
      if (symbol.flags & ts.SymbolFlags.ValueModule) continue
      found.add(symbol)
      visitDeclarations(symbol)
    }
  }
  for (const file of program.getSourceFiles().filter(isOurs)) {
    for (const statement of file.statements) if (ts.isModuleDeclaration(statement)) visit(statement)
  }
  return found
}

function resolveAlias (symbol: ts.Symbol): ts.Symbol {
  return symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol
}

function isOurs (node: ts.Node): boolean {
  return node.getSourceFile().fileName.startsWith(dist)
}

/**
 * Whether users never meet this node: the condition of a conditional type, a type parameter's
 * constraint, or a constructor, since classes such as `Ref` are created by the library.
 */
function isHidden (node: ts.Node): boolean {
  const { parent } = node
  if (ts.isConstructorDeclaration(node) || ts.isTypeParameterDeclaration(node)) return true
  return parent !== undefined && ts.isConditionalTypeNode(parent) && parent.extendsType === node
}

/** Members of interfaces, classes and aliased object types count; those of inline types do not. */
function isMemberName (name: ts.Identifier): boolean {
  const member = name.parent
  if (!(ts.isTypeElement(member) || ts.isClassElement(member)) || member.name !== name) return false
  const owner = member.parent
  return !ts.isTypeLiteralNode(owner) || ts.isTypeAliasDeclaration(owner.parent)
}

function isDocumented (symbol: ts.Symbol): boolean {
  return symbol.getDocumentationComment(checker).length > 0
}

function locate (symbol: ts.Symbol): string {
  const node = symbol.declarations?.[0] as ts.Node
  const owner = ts.findAncestor(node.parent, (each) =>
    ts.isInterfaceDeclaration(each) || ts.isClassLike(each) || ts.isTypeAliasDeclaration(each))
  const prefix = owner === undefined ? '' : `${(owner as ts.InterfaceDeclaration).name.text}.`
  return `${relative(dist, node.getSourceFile().fileName)}: ${prefix}${symbol.name}`
}
