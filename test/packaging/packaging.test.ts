import { execFile } from 'node:child_process'
import {
  cp, mkdir, mkdtemp, readdir, readFile, realpath, rm, symlink, writeFile
} from 'node:fs/promises'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import ts from 'typescript'
import * as client from '../../src/client/index.ts'
import * as plugin from '../../src/index.ts'
import { skipOnWindows } from '../helpers/browser.ts'
import { runNpm } from '../helpers/npm.ts'
import { pack } from '../helpers/pack.ts'
import { LONG } from '../helpers/scale.ts'

const require = createRequire(import.meta.url)
const execute = promisify(execFile)
const root = resolve(import.meta.dirname, '../..')
const modules = join(root, 'node_modules')
const fixtures = join(import.meta.dirname, 'consumers')
// The packages that a consumer installs itself. All others must be in `dependencies`. `ws` is for
// their clients, `prom-client` for the metrics.
const CONSUMER = ['fastify', '@types/node', 'ws', '@types/ws', 'prom-client']
const BUILD_INPUTS = ['src', 'scripts', 'example/kanban', 'rolldown.config.ts', 'tsconfig.json']

const { ModuleKind, ModuleResolutionKind } = ts
/** Type checks take most of the time, so they run only in `npm run test:long`. */
const skip = LONG ? false : 'runs in npm run test:long'
const RESOLUTIONS: Record<string, ts.CompilerOptions> = {
  node16: { module: ModuleKind.Node16, moduleResolution: ModuleResolutionKind.Node16 },
  nodenext: { module: ModuleKind.NodeNext, moduleResolution: ModuleResolutionKind.NodeNext },
  bundler: { module: ModuleKind.ESNext, moduleResolution: ModuleResolutionKind.Bundler }
}

void t.test('prepare skips the build without devDependencies, in any folder', async (t) => {
  const checkout = await mkdtemp(join(tmpdir(), 'fastify-websock-'))
  t.teardown(() => rm(checkout, { recursive: true, force: true }))
  await copy(['package.json', 'scripts'], checkout)
  const { stderr } = await execute(process.execPath, [join(checkout, 'scripts/prepare.js')])
  t.match(stderr, 'the devDependencies are not installed')
})

void t.test('a file of an earlier build does not reach the package', {
  skip: skipOnWindows('Installing with symlinks')
}, async (t) => {
  const checkout = await realpath(await mkdtemp(join(tmpdir(), 'fastify-websock-')))
  t.teardown(() => rm(checkout, { recursive: true, force: true }))
  await copy(BUILD_INPUTS, checkout)
  await symlink(modules, join(checkout, 'node_modules'))
  const manifest = JSON.parse(await readFile(join(root, 'package.json'), 'utf8'))
  // The declarations would take most of the time.
  manifest.scripts.build = manifest.scripts.build.replace(/ && tsc .*/, '')
  await writeFile(join(checkout, 'package.json'), JSON.stringify(manifest))
  const leaveStaleFile = async (): Promise<void> => {
    await mkdir(join(checkout, 'dist'), { recursive: true })
    await writeFile(join(checkout, 'dist/moved.js'), '')
  }

  await leaveStaleFile()
  const [{ files }] = JSON.parse(runNpm(checkout, 'pack', '--dry-run', '--json', '--silent'))
  const packed = files.map(({ path }: { path: string }) => path)
  t.ok(packed.includes('dist/entry.js'), 'npm pack builds')
  t.notOk(packed.includes('dist/moved.js'), 'npm pack')

  // An install from a folder runs only this script.
  await leaveStaleFile()
  const env = { ...process.env, INIT_CWD: tmpdir(), npm_config_loglevel: 'silent' }
  await execute(process.execPath, [join(checkout, 'scripts/prepare.js')], { env })
  const built = await readdir(join(checkout, 'dist'))
  t.ok(built.includes('entry.js'), 'prepare builds')
  t.notOk(built.includes('moved.js'), 'prepare')
})

void t.test('the package', { skip: skipOnWindows('Installing with symlinks') }, async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'fastify-websock-'))
  t.teardown(() => rm(dir, { recursive: true, force: true }))
  const manifest = JSON.parse(await readFile(join(root, 'package.json'), 'utf8'))
  const { tarball } = await pack(dir)

  await t.test('passes publint', async (t) => {
    await t.resolves(run(join(modules, '.bin/publint'), ['--strict', tarball]))
  })

  await t.test('passes attw in every mode that reads `exports`', { skip }, async (t) => {
    const args = [tarball, '--profile', 'node16', '--format', 'json']
    const { stdout } = await run(join(modules, '.bin/attw'), args)
    const { analysis, problems } = JSON.parse(stdout)
    t.equal(analysis.types.kind, 'included')
    const all = Object.values<Array<{ resolutionKind?: string }>>(problems).flat()
    t.strictSame(all.filter(({ resolutionKind }) => resolutionKind !== 'node10'), [])
  })

  await install(dir, tarball, Object.keys(manifest.dependencies))

  await t.test('has the built files, and no sources', async (t) => {
    const files = await readdir(join(dir, 'node_modules/fastify-websock'))
    t.strictSame(files.sort(), [
      'CHANGELOG.md', 'LICENSE', 'README.md', 'SECURITY.md', 'dist', 'docs', 'example',
      'package.json'
    ])
    const pages = await readdir(join(dir, 'node_modules/fastify-websock/docs/guides'))
    t.ok(pages.includes('authentication.md'))
  })

  await t.test('has the whole production app, which a reader copies', async (t) => {
    const [packed, original] = await Promise.all([join(dir, 'node_modules/fastify-websock'), root]
      .map((folder) => readdir(join(folder, 'example/production'), { recursive: true })))
    t.strictSame(packed!.sort(), original!.sort())
  })

  await t.test('ships the browser client as one file without imports', async (t) => {
    const file = join(dir, 'node_modules/fastify-websock/dist/client/index.mjs')
    t.notMatch(await readFile(file, 'utf8'), /\b(import|require)\b/)
  })

  await t.test('has types for every entry in every resolution mode', { skip }, async (t) => {
    await cp(join(fixtures, 'every-entry.cts'), join(dir, 'every-entry.cts'))
    for (const [resolution, options] of Object.entries(RESOLUTIONS)) {
      const problems = typeCheck([join(dir, 'every-entry.cts')], {
        ...options,
        noEmit: true,
        strict: true,
        skipLibCheck: true,
        target: ts.ScriptTarget.ES2022,
        types: ['node']
      })
      t.equal(problems, '', resolution)
    }
  })

  await t.test('type-checks and runs in every import style', { skip }, async (t) => {
    await cp(fixtures, dir, { recursive: true })
    await cp(join(fixtures, 'esm-entries.mts'), join(dir, 'cjs-entries.cts'))
    const config = ts.getParsedCommandLineOfConfigFile(join(dir, 'tsconfig.json'), undefined, {
      ...ts.sys, onUnRecoverableConfigFileDiagnostic: (problem) => t.fail(textOf([problem]))
    })
    const { fileNames = [], options = {} } = config ?? {}
    t.equal(typeCheck(fileNames, options), '')
    await mkdir(join(dir, 'out'))
    await compile(fileNames, options)
    const styles = (await readdir(join(dir, 'out'))).filter((name) => /^(esm|cjs)-/.test(name))
    t.equal(styles.length, 5)
    await Promise.all(styles.map(async (style) => {
      t.equal((await run(process.execPath, [join(dir, 'out', style)])).stdout, 'HI', style)
    }))
  })
})

void t.test('deep imports of dist files keep working, with the same exports', (t) => {
  for (const [file, names] of Object.entries({
    'dist/index.js': plugin, 'dist/entry.js': plugin, 'dist/client/index.js': client
  })) {
    const given = require(join(root, file)) as object
    t.strictSame(Object.keys(names).filter((name) => !(name in given)), [], file)
  }
  t.end()
})

async function copy (paths: readonly string[], checkout: string): Promise<void> {
  for (const path of paths) await cp(join(root, path), join(checkout, path), { recursive: true })
}

/**
 * Returns the type errors in these files and in the package's declarations. Other declarations are
 * not checked. Runs in this process, because a new one would take seconds to load TypeScript.
 */
function typeCheck (files: readonly string[], options: ts.CompilerOptions): string {
  const program = ts.createProgram(files, options)
  const checked = program.getSourceFiles().filter(({ fileName }) =>
    files.includes(fileName) || fileName.includes('/node_modules/fastify-websock/'))
  return textOf([
    ...program.getOptionsDiagnostics(),
    ...checked.flatMap((file) => [
      ...program.getSyntacticDiagnostics(file),
      ...program.getSemanticDiagnostics(file)
    ])
  ])
}

/** Transpiles these files. `program.emit()` would type-check all other declarations. */
async function compile (files: readonly string[], options: ts.CompilerOptions): Promise<void> {
  for (const fileName of files) {
    const source = await readFile(fileName, 'utf8')
    const { outputText } = ts.transpileModule(source, { fileName, compilerOptions: options })
    const name = basename(fileName).replace(/ts$/, 'js')
    await writeFile(join(`${options.outDir}`, name), outputText)
  }
}

function textOf (problems: readonly ts.Diagnostic[]): string {
  return ts.formatDiagnostics(problems, {
    getCanonicalFileName: (name) => name,
    getCurrentDirectory: () => root,
    getNewLine: () => '\n'
  })
}

function run (command: string, args: readonly string[], cwd = root): Promise<{ stdout: string }> {
  // Omit tap's environment variables, which would instrument each child and slow it down.
  const env = { PATH: process.env['PATH'], HOME: process.env['HOME'] }
  return execute(command, args, { cwd, env, maxBuffer: 64 * 1024 * 1024 })
}

/**
 * Installs the package like `npm install`, but offline. Only its declared dependencies can be
 * resolved.
 */
async function install (dir: string, tarball: string, dependencies: string[]): Promise<void> {
  const target = join(dir, 'node_modules/fastify-websock')
  await mkdir(target, { recursive: true })
  await run('tar', ['-xzf', tarball, '-C', target, '--strip-components=1'])
  for (const name of [...dependencies, ...CONSUMER]) {
    await mkdir(dirname(join(dir, 'node_modules', name)), { recursive: true })
    await symlink(join(modules, name), join(dir, 'node_modules', name))
  }
}
