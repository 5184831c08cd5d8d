import Fastify from 'fastify'
import t, { type Test } from 'tap'
import websock, { createCaller } from '../../../src/index.ts'
import { procedure } from '../../helpers/procedures/server.ts'

type Handler = (call: any) => unknown

/** Runs a handler as the call `save` with the ref `r1`. Returns the lines, as they were written. */
async function linesOf (t: Test, handler: Handler, options: object = {}): Promise<string[]> {
  const lines: string[] = []
  const stream = { write: (line: string) => lines.push(line.trim()) }
  const server = Fastify({ logger: { base: null, timestamp: false, stream, ...options } })
  t.teardown(() => server.close())
  await server.register(websock)
  const save = procedure.mutation({ handler: (_input, call) => handler(call) })
  const caller: any = createCaller({ save }, { server })
  await caller.save(undefined, { ref: 'r1' })
  return lines
}

const inner = procedure.query({ handler: (_input, { log }) => log.info('a') })

/** What a handler does, and the fields of its entry. */
const CASES: Record<string, [Handler, string]> = {
  'logs neither': [({ log }) => log.info({ n: 1 }, 'a'), '"procedure":"save","ref":"r1","n":1'],
  'logs both': [
    ({ log, path, ref }) => log.info({ procedure: path, ref }, 'a'),
    '"procedure":"save","ref":"r1"'
  ],
  'logs another ref': [({ log }) => log.info({ ref: 7 }, 'a'), '"procedure":"save","ref":7'],
  'logs an undefined ref': [
    ({ log }) => log.info({ ref: undefined }, 'a'),
    '"procedure":"save","ref":"r1"'
  ],
  'binds one in a child': [
    ({ log }) => log.child({ ref: 7 }).info('a'),
    '"procedure":"save","ref":7'
  ],
  'logs one in a child': [
    ({ log }) => log.child({ n: 1 }).info({ ref: 7 }, 'a'),
    '"procedure":"save","n":1,"ref":7'
  ],
  'sets one as a binding': [({ log }) => {
    log.setBindings({ ref: 7 })
    log.info('a')
  }, '"procedure":"save","ref":7'],
  'logs one after it has set the level': [({ log }) => {
    log.level = 'info'
    log.info({ ref: 7 }, 'a')
  }, '"procedure":"save","ref":7'],
  'passes its logger to a caller': [({ log, server }) => {
    const caller: any = createCaller({ inner }, { server, log })
    return caller.inner(undefined, { ref: 'r2' })
  }, '"procedure":"inner","ref":"r2"']
}

for (const [name, [handler, fields]] of Object.entries(CASES)) {
  void t.test(`\`procedure\` and \`ref\` are written once if a handler ${name}`, async (t) => {
    t.strictSame(await linesOf(t, handler), [`{"level":30,${fields},"msg":"a"}`])
  })
}

void t.test('with `nestedKey`, an entry has the ref of the call and that of the app', async (t) => {
  const lines = await linesOf(t, ({ log }) => log.info({ ref: 7 }, 'a'), { nestedKey: 'data' })
  t.strictSame(lines, ['{"level":30,"procedure":"save","ref":"r1","data":{"ref":7},"msg":"a"}'])
})

void t.test('the same holds for a custom level', async (t) => {
  const options = { customLevels: { audit: 35 } }
  const lines = await linesOf(t, ({ log }) => log.audit({ ref: 7 }, 'a'), options)
  t.strictSame(lines, ['{"level":35,"procedure":"save","ref":7,"msg":"a"}'])
})

void t.test('a formatter that nests the fields keeps the names of the call', async (t) => {
  const formatters = { log: (data: object) => ({ data }) }
  const lines = await linesOf(t, ({ log }) => log.info({ n: 1, ref: 7 }, 'a'), { formatters })
  t.strictSame(lines, [
    '{"level":30,"procedure":"save","ref":"r1","data":{"n":1,"ref":7},"msg":"a"}'
  ])
})

void t.test("a reader gets the call's ref, although the logger has another", async (t) => {
  const [line = ''] = await linesOf(t, ({ log }) => log.info('a'), { base: { ref: 'main' } })
  t.equal(JSON.parse(line).ref, 'r1')
})

void t.test('a method that is called on a child writes the bindings of that child', async (t) => {
  const lines = await linesOf(t, ({ log }) => log.info.call(log.child({ n: 1 }), 'a'))
  t.strictSame(lines, ['{"level":30,"procedure":"save","ref":"r1","n":1,"msg":"a"}'])
})

void t.test("no frame of the library is between a formatter and the log's caller", async (t) => {
  const formatters = { log: () => ({ frames: new Error().stack?.split('\n').slice(2) }) }
  const [line = ''] = await linesOf(t, ({ log }) => log.info({ n: 1 }, 'a'), { formatters })
  const frames: string[] = JSON.parse(line).frames
  t.match(frames.find((frame) => !frame.includes('node_modules')), 'call-log-fields.test.ts')
})

void t.test("the app's own `streamWrite` hook still runs", async (t) => {
  const hooks = { streamWrite: (line: string) => line.replace('secret', '***') }
  const lines = await linesOf(t, ({ log }) => log.info({ ref: 7 }, 'secret'), { hooks })
  t.strictSame(lines, ['{"level":30,"procedure":"save","ref":7,"msg":"***"}'])
})
