import { mock } from 'node:test'
import { callbackify } from 'node:util'
import t, { type Test } from 'tap'
import { isReactive, isRef, markRaw, reactive, ref, toRaw } from 'vue'
import { WebSocket } from 'ws'
import {
  connect, createApi, isDeclaredError, joinRoom, queryOf, ReplyError
} from '../../../src/client/index.ts'
import { createCaller, createProcedure, typed } from '../../../src/index.ts'
import { startServer } from '../../helpers/server.ts'

/** Tools read these names too, or functions have them. */
const PLAUSIBLE_NAMES = [
  'hasAttribute', 'nodeType', 'tagName', 'constructor', 'name', 'length', 'caller', 'inspect',
  'mock', '_internal', '__debug', '$get'
]

async function start (t: Test) {
  const procedure = createProcedure()
  const echo = procedure.query({ input: typed<string>(), handler: (text) => `real ${text}` })
  const named = Object.fromEntries(PLAUSIBLE_NAMES.map((name) => [name, echo]))
  const procedures = { ...named, notes: { ...named, find: echo, count: echo } }
  const { app, url } = await startServer(t, (app) => {
    app.get('/', { websocketHandler: { procedures } })
  })
  const sent: string[] = []
  class RecordedWebSocket extends WebSocket {
    override send (data: string): void {
      sent.push(data)
      super.send(data)
    }
  }
  const client = connect<any>(url('/'), { WebSocket: RecordedWebSocket })
  t.teardown(() => client.close())
  const api: any = createApi(client)
  return { api, sent, caller: createCaller(procedures, { server: app }) as any }
}

function fetchThroughQueryOf (query: any): [key: unknown[], result: Promise<unknown>] {
  const { queryKey, queryFn } = queryOf<string, unknown>(query, 'a')
  return [queryKey, queryFn({ signal: new AbortController().signal })]
}

void t.test('Vue treats api as any other object', async (t) => {
  const { api } = await start(t)
  t.strictSame([isReactive(api), isRef(api), isReactive(api.notes.find)], [false, false, false])
  t.equal(toRaw(reactive(api)), api)
  t.equal(await ref(api).value.notes.find('a'), 'real a')
  t.equal(ref(markRaw(api)).value, api)
})

void t.test('Svelte keeps api in its state', async (t) => {
  // `$state(value)` compiles to this function, which has no types.
  const { proxy } = await import('svelte/internal/client' as string)
  const { api } = await start(t)
  t.equal(await proxy({ api }).api.notes.find('a'), 'real a')
})

void t.test('Vitest prints and compares api without sending a call', async (t) => {
  const { format, plugins } = await import('@vitest/pretty-format')
  const { diff } = await import('@vitest/utils/diff')
  const { inspect } = await import('@vitest/utils/display')
  const { api, sent } = await start(t)
  await api.notes.find('a')
  const props = { api, notes: api.notes, find: api.notes.find }
  format(props, { plugins: Object.values(plugins) })
  inspect(props)
  t.match(diff({ ...props, user: 'ann' }, { ...props, user: 'bob' }), /ann[^]*bob/)
  t.strictSame([api._isMockFunction, api.asymmetricMatch], [undefined, undefined])
  await api.notes.find('b')
  t.equal(sent.length, 2)
})

void t.test('every name that an app could plausibly have is callable', async (t) => {
  const { api, caller } = await start(t)
  for (const group of [api, api.notes, caller, caller.notes]) {
    const results = await Promise.all(PLAUSIBLE_NAMES.map((name) => group[name]('a')))
    t.strictSame(results, PLAUSIBLE_NAMES.map(() => 'real a'))
  }
  t.equal(api.hasAttribute('is'), false)
  t.equal(await api.hasAttribute('is', {}), 'real is')
  t.equal(await api.notes.find('is'), 'real is')
})

void t.test('an assigned stub replaces a procedure until it is deleted', async (t) => {
  const { api, caller, sent } = await start(t)
  const stub = async (text: string): Promise<string> => `stub ${text}`
  for (const { notes } of [api, caller]) {
    const names = ['find', 'count', 'name', 'caller']
    const { find } = notes
    for (const name of names) notes[name] = stub
    for (const name of names) {
      const [key, result] = fetchThroughQueryOf(notes[name])
      t.strictSame([notes[name], key, await result], [stub, ['notes', name, 'a'], 'stub a'])
    }
    delete notes.find
    t.equal(notes.find, find)
  }
  t.strictSame(sent, [])
})

void t.test('a stub can replace a group', async (t) => {
  const { api } = await start(t)
  api.notes = { find: async () => 'stub' }
  const [key, result] = fetchThroughQueryOf(api.notes.find)
  t.strictSame([key, await result], [['notes', 'find', 'a'], 'stub'])

  const reply = new ReplyError({ statusCode: 409, code: 'FULL', message: '', data: null })
  const error = Object.assign(reply, { procedure: 'notes.find' })
  t.equal(isDeclaredError(error, api.notes), true)
})

void t.test('a stubbed join throws instead of reaching the server', async (t) => {
  const { api } = await start(t)
  api.notes.watch = () => {}
  t.throws(() => joinRoom(api.notes.watch, undefined), /joinRoom needs a procedure/)
})

void t.test('the spies of Vitest and node:test call through, stub and restore', async (t) => {
  const { spyOn } = await import('@vitest/spy')
  const { api } = await start(t)
  const { find, count } = api.notes

  const spy = spyOn(api.notes, 'find')
  t.equal(await api.notes.find('a'), 'real a')
  spy.mockResolvedValue('stub')
  t.equal(await fetchThroughQueryOf(api.notes.find)[1], 'stub')
  t.equal(api.notes.find.mock.calls.length, 2)
  spy.mockRestore()

  mock.method(api.notes, 'count', async () => 'stub')
  const [key, result] = fetchThroughQueryOf(api.notes.count)
  t.strictSame([key, await result], [['notes', 'count', 'a'], 'stub'])
  mock.restoreAll()

  t.ok(api.notes.find === find && api.notes.count === count)
  t.strictSame(Object.keys(api.notes), [])
})

void t.test('a frozen api, and an object that inherits from it, still work', async (t) => {
  const { api } = await start(t)
  const derived = Object.create(api)
  derived.notes = 'replaced'
  Object.freeze(api)
  t.strictSame([derived.notes, Object.hasOwn(api, 'notes')], ['replaced', false])
  t.equal(await api.notes.find('a'), 'real a')
})

void t.test('a procedure has the own properties that helpers expect of a function', async (t) => {
  const { api } = await start(t)
  const find = callbackify<string, string>(api.notes.find)
  t.equal(await new Promise((resolve) => { find('a', (_error, text) => resolve(text)) }), 'real a')
  t.equal(await Object.freeze(api.notes).name('a'), 'real a')
})

void t.test('a call works without Object.hasOwn, as in Safari before 15.4', async (t) => {
  const { api } = await start(t)
  const { hasOwn } = Object
  let result: Promise<string>
  try {
    Reflect.set(Object, 'hasOwn', undefined)
    result = api.notes.find({ since: new Date(0) })
  } finally {
    Object.hasOwn = hasOwn
  }
  t.equal(await result, 'real [object Object]')
})
