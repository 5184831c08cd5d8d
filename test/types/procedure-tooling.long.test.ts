import { join, resolve } from 'node:path'
import t from 'tap'
import ts from 'typescript'
import { compile } from '../helpers/typescript.ts'

// These tests read the built declarations, which are what a user's editor reads.
const dist = resolve(import.meta.dirname, '../../dist')
const OPTIONS: ts.CompilerOptions = {
  module: ts.ModuleKind.ESNext,
  moduleResolution: ts.ModuleResolutionKind.Bundler,
  target: ts.ScriptTarget.ES2022,
  strict: true,
  skipLibCheck: true,
  types: ['node'],
  paths: {
    'fastify-websock': [join(dist, 'entry.d.ts')],
    'fastify-websock/client': [join(dist, 'client/index.d.ts')]
  }
}

// ── Editors

const SERVER_PATH = join(import.meta.dirname, 'sample-server.ts')
const SERVER = `
import { createProcedure, defineWebsocketRoute } from 'fastify-websock'

const procedure = createProcedure()
const cards = {
  move: procedure.mutation({ handler: () => 1 }),
  watch: procedure.join({ handler: () => 2 })
}
export const route = defineWebsocketRoute({
  websocketHandler: { procedures: { boards: { cards } } }
})
export const empty = defineWebsocketRoute({ websocketHandler: { /* here */ } })
`
const CLIENT_PATH = join(import.meta.dirname, 'sample-client.ts')
const CLIENT = `
import type { ContractOf } from 'fastify-websock'
import { connect, createApi, joinRoom } from 'fastify-websock/client'
import type { route } from './sample-server'

const api = createApi(connect<ContractOf<typeof route>>(''))
await api.boards.cards.move()
joinRoom(api.boards.cards.watch, undefined)
`
const service = createService(new Map([[SERVER_PATH, SERVER], [CLIENT_PATH, CLIENT]]))

for (const name of ['move', 'watch']) {
  const call = { path: CLIENT_PATH, start: CLIENT.indexOf(name) }
  const declaration = { path: SERVER_PATH, start: SERVER.indexOf(name) }

  void t.test(`go to definition leads from the call of ${name} to its procedure`, async (t) => {
    const places = placesOf(service.getDefinitionAtPosition(call.path, call.start))
    // For a function, editors also offer its signature in the package.
    t.strictSame(places.filter(({ path }) => !path.startsWith(dist)), [declaration])
  })

  void t.test(`renaming ${name} on either side changes both sides`, async (t) => {
    for (const { path, start } of [call, declaration]) {
      const places = placesOf(service.findRenameLocations(path, start, false, false, {}))
      t.strictSame(places, [call, declaration], path)
    }
  })
}

void t.test('a handler suggests `procedures`', async (t) => {
  const position = SERVER.indexOf('/* here')
  const suggested = service.getCompletionsAtPosition(SERVER_PATH, position, {})
  t.ok(suggested?.entries.some(({ name }) => name === 'procedures'))
})

// ── Projects that emit declarations

const EXPORTS = `
import Fastify from 'fastify'
import {
  createCaller, createProcedure, defineWebsocketRoute, typed, type ContractOf
} from 'fastify-websock'
import { connect, createApi } from 'fastify-websock/client'

export const procedure = createProcedure<{ State: { user: string } }>()
export const member = procedure.use(() => ({ role: 1 })).errors({ GONE: typed<Date>() })
export const procedures = { role: member.query({ handler: (_input, call) => call.context.role }) }
export const route = defineWebsocketRoute({
  websocketHandler: { init: (_args, ws) => ws.ok({ user: 'ann' }), procedures }
})
export const api = createApi(connect<ContractOf<typeof route>>(''))
export const caller = createCaller(procedures, { server: Fastify(), state: { user: 'ann' } })
`

void t.test("an app's exports can be declared with the package's public types", async (t) => {
  const path = join(import.meta.dirname, 'sample-exports.ts')
  const options = { ...OPTIONS, noEmit: false, declaration: true, emitDeclarationOnly: true }
  const { program } = compile([], options, new Map([[path, EXPORTS]]))
  let declarations = ''
  const { diagnostics } = program.emit(program.getSourceFile(path), (_name, text) => {
    declarations = text
  })
  t.strictSame(diagnostics.map(({ messageText }) => messageText), [])
  t.match(declarations, /export declare const caller/)
  // In an installed package, a path into `dist` would be an error.
  t.strictSame(declarations.match(/import\("\..*?"\)\.\w+/g), null)
})

// ── Growth

void t.test('instantiations grow linearly from 10 to 300 procedures', async (t) => {
  const [few = 0, some = 0, many = 0] = countInstantiations([10, 30, 300])
  const early = Math.round((some - few) / 20)
  const late = Math.round((many - some) / 270)
  t.ok(early > 200, `${early} for each procedure: they were checked`)
  t.ok(late <= early * 1.05, `${early} for each procedure up to 30, and ${late} up to 300`)
})

/** Returns the cost of an app of each size. They share one program, to parse the libraries once. */
function countInstantiations (sizes: readonly number[]): number[] {
  // The first app pays for what the libraries' types cost once.
  const apps = new Map([10, ...sizes].map((size, index) =>
    [join(import.meta.dirname, `sample-app-${index}.ts`), buildApp(size)]))
  const { program, errorsOf } = compile([], OPTIONS, apps)
  const costs = [...apps.keys()].map((path) => {
    const before = program.getInstantiationCount()
    const [error] = errorsOf(path)
    if (error !== undefined) throw new Error(`${error.code}: ${error.text}`)
    return program.getInstantiationCount() - before
  })
  return costs.slice(1)
}

/** Returns an app with groups of ten procedures, each with its own schemas and its own call. */
function buildApp (count: number): string {
  const groups: string[] = []
  const calls: string[] = []
  for (let group = 0; group < count / 10; group++) {
    const members: string[] = []
    for (let index = 0; index < 10; index++) {
      const field = `field${group}x${index}`
      members.push(`p${index}: owned.${index % 2 === 0 ? 'query' : 'mutation'}({
        input: z.object({ id: z.string(), ${field}: z.number() }),
        output: z.object({ ${field}: z.number(), owner: z.string(), at: z.date() }),
        handler: ({ ${field} }, { context }) => ({ ${field}, ...context, at: new Date() })
      })`)
      calls.push(`void (await api.g${group}.p${index}({ id: '', ${field}: 1 })).${field}`)
    }
    groups.push(`g${group}: { ${members.join(',\n')} }`)
  }
  return `
    import type { ZodTypeProvider } from 'fastify-type-provider-zod'
    import { createProcedure, defineWebsocketRoute, type ContractOf } from 'fastify-websock'
    import { connect, createApi } from 'fastify-websock/client'
    import { z } from 'zod'

    const procedure = createProcedure<{ State: { user: string }, TypeProvider: ZodTypeProvider }>()
    const owned = procedure.use((_input: { id: string }, { state }) => ({ owner: state.user }))
    const procedures = { ${groups.join(',\n')} }
    const route = defineWebsocketRoute({
      websocketHandler: { init: (_args, ws) => ws.ok({ user: 'ann' }), procedures }
    })
    const api = createApi(connect<ContractOf<typeof route>>(''))
    ${calls.join('\n')}
  `
}

function createService (texts: ReadonlyMap<string, string>): ts.LanguageService {
  const read = (path: string): string | undefined => texts.get(path) ?? ts.sys.readFile(path)
  return ts.createLanguageService({
    getScriptFileNames: () => [...texts.keys()],
    getScriptVersion: () => '1',
    getScriptSnapshot (path) {
      const text = read(path)
      return text === undefined ? undefined : ts.ScriptSnapshot.fromString(text)
    },
    getCurrentDirectory: () => import.meta.dirname,
    getCompilationSettings: () => OPTIONS,
    getDefaultLibFileName: ts.getDefaultLibFilePath,
    fileExists: (path) => texts.has(path) || ts.sys.fileExists(path),
    readFile: read
  })
}

/** Returns the file and offset of each span, sorted by file. */
function placesOf (spans: readonly ts.DocumentSpan[] = []): Array<{ path: string, start: number }> {
  return spans
    .map(({ fileName, textSpan }) => ({ path: fileName, start: textSpan.start }))
    .sort((a, b) => a.path.localeCompare(b.path))
}
