// Checks the browser entries against the oldest browsers in docs/getting-started/installation.md.
// No such browser runs here: esbuild judges the syntax, and the type checker finds the built-ins.
// It does not see those that the client declares itself, as in src/client/environment.ts.
import { readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { transformSync } from 'esbuild'
import t from 'tap'
import ts from 'typescript'
import { readPage, ROOT } from '../../helpers/manual/pages.ts'
import { compile } from '../../helpers/typescript.ts'

const OLDEST = { safari: 15, ios: 15, chrome: 93, edge: 93, firefox: 91 }
const ENTRIES = ['client', 'client/polling', 'react']

/** TypeScript's files for ES2021 and earlier. The browsers lack parts of Intl and shared memory. */
const SUPPORTED_LIBRARY = /^lib\.es(5|201\d|202[01])\.(?!intl|sharedmemory)/

/** The other built-ins in use. Before you add one, look it up in MDN's compatibility tables. */
const SUPPORTED = [
  'AbortController', 'AbortController.abort', 'AbortController.signal',
  'AbortSignal.aborted', 'AbortSignal.addEventListener', 'AbortSignal.removeEventListener',
  'AbortSignal.onabort', 'atob', 'console', 'Console.warn', 'ErrorOptions.cause',
  'fetch', 'Body.arrayBuffer', 'Body.body', 'Headers.get', 'Headers.has', 'ReadableStream.cancel',
  'RequestInit.body', 'RequestInit.credentials', 'RequestInit.headers', 'RequestInit.method',
  'RequestInit.redirect', 'RequestInit.signal',
  'Response.headers', 'Response.ok', 'Response.status',
  'performance', 'Performance.now', 'setTimeout', 'clearTimeout',
  'TextDecoder', 'TextDecoder.decode', 'TextDecoderOptions.ignoreBOM',
  'TextEncoder', 'TextEncoder.encode'
]

/** Built-ins that some of the browsers lack, each with the file that copes without it. */
const OPTIONAL = [
  'AbortSignal.reason in call.ts',
  'AbortSignal.reason in requests.ts',
  'RequestInit.keepalive in post.ts'
]

const SAMPLE_PATH = join(import.meta.dirname, 'sample.ts')
const SAMPLE = `
  export const last = [1].map(Number).at(-1)
  export const { hasOwn } = Object
  export const copy = structuredClone(1)
  export const check = (signal?: AbortSignal) => signal?.throwIfAborted()
  export const init: RequestInit = { priority: 'low' }`

const { program } = compile(
  ENTRIES.map((entry) => join(ROOT, 'src', entry, 'index.ts')),
  { lib: ['lib.esnext.d.ts', 'lib.dom.d.ts'], types: [], allowImportingTsExtensions: true },
  new Map([[SAMPLE_PATH, SAMPLE]])
)
const checker = program.getTypeChecker()
const sample = program.getSourceFile(SAMPLE_PATH)!
const sources = program.getSourceFiles()
  .filter((file) => !file.isDeclarationFile && file !== sample)

void t.test('the manual names the browsers that are checked', async (t) => {
  const { safari, chrome, firefox } = OLDEST
  const browsers = `Safari and iOS ${safari}, Chrome and Edge ${chrome}, Firefox ${firefox}`
  t.ok(readPage('docs/getting-started/installation.md').includes(browsers), browsers)
})

void t.test('the browser entries use only syntax that the oldest browsers have', async (t) => {
  for (const entry of ENTRIES) {
    const code = readFileSync(join(ROOT, 'dist', entry, 'index.mjs'), 'utf8')
    t.equal(hasNewerSyntax(code), false, entry)
    t.equal(hasParenthesesInField(code), false, `the class fields of ${entry}`)
  }
})

void t.test('the browser entries use only built-ins that the oldest browsers have', async (t) => {
  const unsupported = sources.flatMap((file) => {
    return findUnsupported(file).map((name) => `${name} in ${basename(file.fileName)}`)
  })
  t.strictSame(unsupported.sort(), OPTIONAL)
})

void t.test('the checks notice newer syntax and built-ins', async (t) => {
  t.equal(hasNewerSyntax('class Client { static { start() } }'), true)
  t.equal(hasNewerSyntax('text.split(/(?<=a)b/)'), true)
  t.equal(hasParenthesesInField('class Client { size = (head + body) * 2 }'), true)
  t.strictSame(findUnsupported(sample), [
    'Array.at', 'ObjectConstructor.hasOwn', 'structuredClone', 'AbortSignal.throwIfAborted',
    'RequestInit.priority'
  ])
})

/** True if esbuild has to rewrite any of the code for the oldest browsers. */
function hasNewerSyntax (code: string): boolean {
  const target = Object.entries(OLDEST).map(([browser, version]) => `${browser}${version}`)
  return transformSync(code, { target }).code !== transformSync(code).code
}

/** Safari 15 may throw a ReferenceError for such an initializer (WebKit bug 236843). */
function hasParenthesesInField (code: string): boolean {
  function visit (node: ts.Node, isInField: boolean): boolean {
    if (isInField && ts.isParenthesizedExpression(node)) return true
    const isChildInField = ts.isPropertyDeclaration(node) || (isInField && !ts.isFunctionLike(node))
    return ts.forEachChild(node, (child) => visit(child, isChildInField)) ?? false
  }
  return visit(ts.createSourceFile('index.js', code, ts.ScriptTarget.Latest), false)
}

/** Returns the built-ins that a file uses at run time, and that are not known to be supported. */
function findUnsupported (file: ts.SourceFile): string[] {
  const names = new Set<string>()
  function visit (node: ts.Node): void {
    if (ts.isPartOfTypeNode(node)) return
    if (ts.isIdentifier(node) || ts.isStringLiteral(node)) {
      for (const symbol of symbolsAt(node).filter(needsListing)) {
        names.add(checker.getFullyQualifiedName(symbol))
      }
    }
    ts.forEachChild(node, visit)
  }
  visit(file)
  return [...names].filter((name) => !SUPPORTED.includes(name))
}

/** Resolves a name. In `{ name }`, that includes the option or the destructured property. */
function symbolsAt (name: ts.Identifier | ts.StringLiteral): ts.Symbol[] {
  const owner = name.parent.parent
  const symbols = [checker.getSymbolAtLocation(name)]
  if (ts.isObjectBindingPattern(owner)) {
    symbols.push(checker.getTypeAtLocation(owner).getProperty(name.text))
  } else if (ts.isObjectLiteralExpression(owner)) {
    symbols.push(checker.getContextualType(owner)?.getNonNullableType().getProperty(name.text))
  }
  return symbols.flatMap((symbol) => symbol ? checker.getRootSymbols(symbol) : [])
}

/** True for a web API, and for a part of JavaScript that is not in `SUPPORTED_LIBRARY`. */
function needsListing ({ declarations = [] }: ts.Symbol): boolean {
  const libraries = declarations.map((declaration) => declaration.getSourceFile())
    .filter((file) => program.isSourceFileDefaultLibrary(file))
    .map(({ fileName }) => basename(fileName))
  return libraries.length > 0 && !libraries.some((name) => SUPPORTED_LIBRARY.test(name))
}
