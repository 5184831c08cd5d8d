// A monorepo: the server package emits declarations, and the web package imports its contract.
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import ts from 'typescript'
import { createFolder } from '../helpers/brokers.ts'
import { skipOnWindows } from '../helpers/browser.ts'

const ROOT = join(import.meta.dirname, '../..')
const skip = skipOnWindows('Installing with symlinks')

interface Resolution {
  /** The extension of the source files, which selects their module format. */
  readonly extension: 'mts' | 'cts' | 'ts'
  readonly options: ts.CompilerOptions
}

const { ModuleKind, ModuleResolutionKind } = ts
const NODE_NEXT = { module: ModuleKind.NodeNext, moduleResolution: ModuleResolutionKind.NodeNext }
const RESOLUTIONS: Record<string, Resolution> = {
  'nodenext with ES modules': { extension: 'mts', options: NODE_NEXT },
  'nodenext with CommonJS': { extension: 'cts', options: NODE_NEXT },
  bundler: {
    extension: 'ts',
    options: { module: ModuleKind.ESNext, moduleResolution: ModuleResolutionKind.Bundler }
  }
}

/** The ways to import the plugin. TypeScript names the library's types through that import. */
const IMPORTS = {
  default: "import websock from 'fastify-websock'",
  named: "import { websock } from 'fastify-websock'",
  namespace: "import * as lib from 'fastify-websock'\nconst { websock } = lib"
}

/** Fastify's own default export lacks its namespace. The contract must survive that too. */
const FASTIFY_ERROR = "Cannot find namespace 'Fastify'."

/** The parsed files of `node_modules`, because parsing takes most of a compilation's time. */
const parsed = new Map<string, ts.SourceFile | undefined>()

void t.test('the contract survives in emitted declarations', { skip }, async (t) => {
  const folder = createFolder(t)
  for (const name of ['fastify', '@types']) link(join(ROOT, 'node_modules', name), folder, name)
  link(ROOT, folder, 'fastify-websock')

  const contracts = Object.entries(RESOLUTIONS).flatMap(([name, { extension, options }], index) => {
    const servers = Object.entries(IMPORTS).map(([style, line]) => write(
      join(folder, `src/${style}-${index}.${extension}`), `${line}\n${readFixture('server')}`
    ))
    const program = createProgram(servers, {
      ...options,
      declaration: true,
      emitDeclarationOnly: true,
      rootDir: join(folder, 'src'),
      outDir: join(folder, 'dist')
    })
    t.equal(findErrors(program, folder), '', `the server compiles with ${name}`)
    for (const server of servers) {
      t.strictSame(program.emit(program.getSourceFile(server)).diagnostics, [])
    }
    return Object.keys(IMPORTS).map((style) => `${style}-${index}.${extension.replace('t', 'j')}`)
  })

  for (const [name, { extension, options }] of Object.entries(RESOLUTIONS)) {
    const pages = contracts.map((contract) => write(
      join(folder, `web/${contract}.${extension}`),
      readFixture('web').replace('./server.js', `../dist/${contract}`)
    ))
    const program = createProgram(pages, { ...options, noEmit: true, skipLibCheck: false })
    t.equal(findErrors(program, folder), '', `${name} reads the declarations of each resolution`)
  }
})

void t.test('the declarations of wrappers name no internal file', { skip }, async (t) => {
  const folder = createFolder(t)
  for (const name of ['fastify', '@types']) link(join(ROOT, 'node_modules', name), folder, name)
  link(ROOT, folder, 'fastify-websock')
  const source = write(join(folder, 'wrappers.mts'), readFixture('wrappers'))
  const program = createProgram([source], {
    ...NODE_NEXT, declaration: true, emitDeclarationOnly: true
  })

  t.equal(findErrors(program, folder), '')
  t.strictSame(program.emit(program.getSourceFile(source)).diagnostics, [])
  t.notMatch(readFileSync(join(folder, 'wrappers.d.mts'), 'utf8'), '/dist/')
})

function createProgram (files: readonly string[], more: ts.CompilerOptions): ts.Program {
  const options: ts.CompilerOptions = {
    strict: true,
    target: ts.ScriptTarget.ES2022,
    types: ['node'],
    ...more
  }
  const host = ts.createCompilerHost(options)
  const { getSourceFile } = host
  host.getSourceFile = (path, settings, ...rest) => {
    if (!path.includes('/node_modules/')) return getSourceFile(path, settings, ...rest)
    const key = `${(settings as ts.CreateSourceFileOptions).impliedNodeFormat} ${path}`
    if (!parsed.has(key)) parsed.set(key, getSourceFile(path, settings, ...rest))
    return parsed.get(key)
  }
  return ts.createProgram(files, options, host)
}

/** Checks the files of the monorepo, including its declarations, and none of its dependencies. */
function findErrors (program: ts.Program, folder: string): string {
  const errors = program.getSourceFiles()
    .filter(({ fileName }) => fileName.startsWith(folder))
    .flatMap((file) => program.getSemanticDiagnostics(file))
    .filter(({ messageText }) => messageText !== FASTIFY_ERROR)
  return ts.formatDiagnostics(
    [...program.getOptionsDiagnostics(), ...errors], ts.createCompilerHost({}))
}

function readFixture (name: string): string {
  return readFileSync(join(import.meta.dirname, `monorepo/${name}.txt`), 'utf8')
}

function write (path: string, text: string): string {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
  return path
}

function link (target: string, folder: string, name: string): void {
  mkdirSync(join(folder, 'node_modules'), { recursive: true })
  symlinkSync(target, join(folder, 'node_modules', name))
}
