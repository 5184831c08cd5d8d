// The JavaScript of the package, and the kanban page. `npm run build` adds the declarations.
import { readFileSync } from 'node:fs'
import { join, relative, sep } from 'node:path'
import { defineConfig, type Plugin, type RolldownOptions } from 'rolldown'
import { parseAst } from 'rolldown/parseAst'
import manifest from './package.json' with { type: 'json' }
import { readPageFiles } from './src/asyncapi/page-files.ts'

const SOURCE = join(import.meta.dirname, 'src')
const ENTRIES = [
  'index', 'engines/redis-engine', 'engines/nats-engine', 'engines/postgres-engine',
  'engines/local-engine', 'asyncapi/index', 'metrics/index', 'testing/index',
  'testing/engines/index', 'client/index', 'client/polling/index', 'react/index'
]
/** The start of a source file's path that names its file in `dist`. */
const CHUNK = /^((server|engines)\/[^/]+|client\/polling|testing\/engines|[^/]+)/
const PACKAGES = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies })

const BUILDS: RolldownOptions[] = [
  // Every entry as CommonJS, which loads faster than ES modules, and needs no flag in Jest.
  {
    input: Object.fromEntries(ENTRIES.map((entry) => [entry, `src/${entry}.ts`])),
    platform: 'node',
    external: PACKAGES,
    preserveEntrySignatures: 'allow-extension',
    plugins: [keepLazyRequires(), embedAsyncApiPage(), exportPluginItself()],
    output: {
      dir: 'dist',
      cleanDir: true,
      format: 'cjs',
      exports: 'named',
      esModule: true,
      strict: true,
      comments: false,
      chunkFileNames: '[name].js',
      codeSplitting: {
        includeDependenciesRecursively: false,
        groups: [{ name: nameChunk, debugName: 'folders' }]
      },
      sourcemap: true,
      sourcemapExcludeSources: true
    }
  },
  buildForBrowsers('client'),
  buildForBrowsers('client/polling'),
  {
    ...buildForBrowsers('react'),
    // The hooks import the client instead of containing it, so that an app bundles it once.
    external: ['react', '../client/index.ts'],
    makeAbsoluteExternalsRelative: false,
    output: {
      file: 'dist/react/index.mjs',
      comments: { jsdoc: false },
      paths: { '../client/index.ts': '../client/index.mjs' }
    }
  },
  {
    input: 'example/kanban/web/main.tsx',
    // React's development build runs the checks of StrictMode.
    transform: { define: { 'process.env.NODE_ENV': "'development'" } },
    output: { file: 'example/kanban/dist/main.js' }
  }
]

export default defineConfig(BUILDS.map((build): RolldownOptions => ({
  ...build,
  // The entry of the hooks keeps its 'use client', and no other module needs the directive.
  checks: { moduleLevelDirective: false, bundlerTimings: false },
  onLog: (level, log, handle) => handle(level === 'warn' ? 'error' : level, log)
})))

/** One ES module without imports, which a page can load directly. */
function buildForBrowsers (folder: string): RolldownOptions {
  return {
    input: `src/${folder}/index.ts`,
    transform: { target: 'es2022' },
    plugins: [declareEsModule()],
    output: { file: `dist/${folder}/index.mjs`, comments: { jsdoc: false } }
  }
}

/**
 * Puts a module into the file of its folder, such as dist/server/connection.js. Few files load
 * faster than many, and a stack trace still names the folder without the source maps.
 */
function nameChunk (path: string): string | undefined {
  const name = relative(SOURCE, path).replaceAll(sep, '/').replace(/\.ts$/, '')
  if (!path.startsWith(SOURCE) || ENTRIES.includes(name)) return undefined
  return CHUNK.exec(name)![0]
}

/** An app's bundler follows only calls of the `require` that CommonJS provides. */
function keepLazyRequires (): Plugin {
  const declaration = 'const require = createRequire(import.meta.url)'
  return {
    name: 'keep-lazy-requires',
    transform: {
      filter: { code: declaration },
      handler: (code) => ({ code: code.replace(declaration, ''), map: null })
    }
  }
}

/** With its files in the code, the page also works in a server that an app has bundled. */
function embedAsyncApiPage (): Plugin {
  return {
    name: 'embed-asyncapi-page',
    load: {
      filter: { id: /page-files\.ts$/ },
      handler: () =>
        `export const readPageFiles = () => new Map(${JSON.stringify([...readPageFiles()])})`
    }
  }
}

/**
 * Writes entry.js and entry.d.ts, with which `require('fastify-websock')` returns the plugin, with
 * all other exports as its properties, as Fastify's own plugins do. An ES module cannot say that.
 */
function exportPluginItself (): Plugin {
  return {
    name: 'export-plugin-itself',
    generateBundle () {
      const { values, types } = listExports()
      const files = {
        'package.json': '{ "type": "commonjs" }\n',
        'entry.js': buildEntry(values),
        'entry.d.ts': buildEntryTypes(values, types)
      }
      for (const [fileName, source] of Object.entries(files)) {
        this.emitFile({ type: 'asset', fileName, source })
      }
    }
  }
}

/** Gives the ES module the declarations of the CommonJS file beside it. */
function declareEsModule (): Plugin {
  return {
    name: 'declare-es-module',
    generateBundle () {
      const source = "export * from './index.js'\n"
      this.emitFile({ type: 'asset', fileName: 'index.d.mts', source })
    }
  }
}

/** Lists what src/index.ts exports besides the plugin. */
function listExports (): { values: string[], types: string[] } {
  const values: string[] = []
  const types: string[] = []
  const { body } = parseAst(readFileSync(join(SOURCE, 'index.ts'), 'utf8'), { lang: 'ts' })
  for (const node of body) {
    if (node.type === 'ImportDeclaration') continue
    if (node.type !== 'ExportNamedDeclaration' || node.declaration !== null) {
      throw new Error('src/index.ts may contain only imports and lists of exports')
    }
    for (const { exported, exportKind } of node.specifiers) {
      const name = exported.type === 'Identifier' ? exported.name : exported.value
      if (node.exportKind === 'type' || exportKind === 'type') types.push(name)
      else if (name !== 'websock' && name !== 'default') values.push(name)
    }
  }
  return { values: values.sort(), types: types.sort() }
}

function buildEntry (values: readonly string[]): string {
  return `'use strict'

// Node finds the names for \`import { … }\` only if each is assigned separately.
const lib = { ...require('./index.js') }
// A plain object, like Fastify's own. The bundler's namespace has getters and no prototype.
lib.errorCodes = { ...lib.errorCodes }

module.exports = lib.websock
module.exports.default = lib.websock
module.exports.websock = lib.websock
${values.map((name) => `module.exports.${name} = lib.${name}\n`).join('')}`
}

function buildEntryTypes (values: readonly string[], types: readonly string[]): string {
  return `import type { FastifyInstance } from 'fastify'
import {
  ${[...values, ...types.map((name) => `type ${name}`)].join(',\n  ')}
} from './index.js'

/** What entry.js is at run time: the plugin, with everything else as its properties. */
declare namespace websock {
  // An alias keeps the types of the namespace. Declarations that were emitted with \`nodenext\`
  // name them as members of the default import, which \`bundler\` resolves to this export.
  import plugin = websock
  export { plugin as default, plugin as websock }
  export {
    ${values.join(',\n    ')}
  }
  export type {
    ${types.join(',\n    ')}
  }
}

/**
 * The Fastify plugin. It adds the \`websocketHandler\` route option and \`app.websock\`. Await the
 * registration before declaring routes. An invalid or unknown option throws a coded error.
 *
 * @example
 * await app.register(websock)
 *
 * app.get('/echo', {
 *   websocketHandler: { handleIn: (frame, _state, ws) => ws.push(frame) }
 * })
 */
declare function websock (instance: FastifyInstance, options: WebsockOptions): Promise<void>

export = websock
`
}
