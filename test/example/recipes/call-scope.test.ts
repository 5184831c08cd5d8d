import { AsyncLocalStorage } from 'node:async_hooks'
import t, { type Test } from 'tap'
import { readStream } from '../../../src/client/index.ts'
import { PollingWebSocket } from '../../../src/client/polling/index.ts'
import { createCaller } from '../../../src/index.ts'
import { loadExample } from '../../helpers/built.ts'
import { connect } from '../../helpers/client.ts'
import { apiOf, joinRoom, openClient } from '../../helpers/client/open-client.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { addUntyped, startServer, type UntypedRoute } from '../../helpers/server.ts'
import { turns, until } from '../../helpers/until.ts'

const { scopeEachCall } = loadExample('recipes/call-scope') as {
  scopeEachCall: (storage: AsyncLocalStorage<string[]>, createStore: () => string[]) => () => void
}

/** A store is an array of the steps that have written to it. */
const storage = new AsyncLocalStorage<string[]>()
const copy = () => [...storage.getStore()!]
const note = (step: string) => { storage.getStore()?.push(step) }
t.teardown(() => storage.disable())

const CONNECTION_STORE = ['hook', 'init']
const CALL_STORE = [...CONNECTION_STORE, 'middleware']

const noted = procedure.use(() => note('middleware'))
const read = noted.query({ handler: readLater })
const write = noted.mutation({ handler: readLater })

async function readLater (): Promise<string[] | null> {
  await turns()
  return storage.getStore() ?? null
}

async function start (t: Test, handler: UntypedRoute['websocketHandler'], createStore = copy) {
  const undo = scopeEachCall(storage, createStore)
  t.teardown(undo)
  const server = await startServer(t, (app) => {
    app.addHook('onRequest', (_request, _reply, done) => storage.run(['hook'], done))
    addUntyped(app, {
      '/': { schema: { websocket: {} }, websocketHandler: { init: () => note('init'), ...handler } }
    })
  }, { websock: { maxConcurrentCalls: 2, longPolling: true } })
  return { ...server, undo, open: (options = {}) => openClient(t, server.url('/'), options) }
}

const TRANSPORTS = { 'a WebSocket': {}, 'long polling': { WebSocket: PollingWebSocket } }

for (const [transport, options] of Object.entries(TRANSPORTS)) {
  void t.test(`parallel and queued calls each have a store, over ${transport}`, async (t) => {
    const { open } = await start(t, { procedures: { read, write } })
    const api = apiOf(open(options))
    const names = ['read', 'read', 'read', 'read', 'write', 'write']
    t.strictSame(await Promise.all(names.map((name) => api[name]())), names.map(() => CALL_STORE))
  })
}

void t.test('what guard sets reaches the handler only after the recipe is undone', async (t) => {
  const { open, undo } = await start(t, { guard: () => note('guard'), procedures: { read } })
  const api = apiOf(open())
  t.strictSame(await api.read(), CALL_STORE)
  undo()
  t.strictSame(await api.read(), [...CONNECTION_STORE, 'guard', 'middleware'])
})

void t.test('each message, each info and terminate have a store', async (t) => {
  const stores: unknown[] = []
  function record (step: string): void {
    note(step)
    stores.push(storage.getStore())
  }
  const { url } = await start(t, {
    handleIn (_message, _state, ws) {
      record('message')
      ws.postAfter('due', 0)
    },
    handleInfo (_info: unknown, _state: unknown, ws: any) {
      record('info')
      return ws.push('done')
    },
    terminate: () => record('terminate')
  })
  const client = await connect(t, url('/'))
  await client.ask('first')
  await client.ask('second')
  client.close()
  await until(() => stores.length === 5)
  const steps = ['message', 'info', 'message', 'info', 'terminate']
  t.strictSame(stores, steps.map((step) => [...CONNECTION_STORE, step]))
})

void t.test('a stream, and a join with its listener, keep one store', async (t) => {
  // Enough for the stream to wait for the client's acknowledgements.
  const length = 200
  const feed = noted.stream({
    async * handler () {
      for (let count = 0; count < length; count++) yield copy()
    }
  })
  const stores: unknown[] = []
  const watch = noted.join({
    handler: (_input, call) => call.subscribe('news', { handleInfo () { stores.push(copy()) } })
  })
  const { app, open } = await start(t, { procedures: { feed, watch } })
  const client = open()
  await joinRoom(client)
  for await (const store of readStream(apiOf(client).feed, undefined as never)) stores.push(store)
  app.websock.publish('news', 'changed')
  await until(() => stores.length > length)
  t.strictSame(stores, Array(length + 1).fill(CALL_STORE))
})

void t.test("a task, a cleanup and an abort listener have the call's store if bound", async (t) => {
  const plain: unknown[] = []
  const bound: unknown[] = []
  const watch = noted.join({
    handler (_input, { defer, signal, ws }) {
      const recordPlain = () => { plain.push(copy()) }
      const recordBound = AsyncLocalStorage.bind(() => { bound.push(copy()) })
      for (const record of [recordPlain, recordBound]) {
        ws.run(record)
        defer(record)
        signal.addEventListener('abort', record)
      }
    }
  })
  const { open } = await start(t, { procedures: { watch } })
  const client = open()
  await joinRoom(client)
  client.close()
  await until(() => plain.length + bound.length === 6)
  t.strictSame(plain, Array(3).fill(CONNECTION_STORE))
  t.strictSame(bound, Array(3).fill(CALL_STORE))
})

void t.test('a caller has the store of the code that calls it', async (t) => {
  const { app } = await start(t, { procedures: { read } })
  const caller: any = createCaller({ read }, { server: app })
  t.strictSame(await storage.run(['job'], () => caller.read()), ['job', 'middleware'])
})

void t.test('if createStore throws, that is logged, and only that call has no store', async (t) => {
  let isFailing = true
  const { open, logs } = await start(t, { procedures: { read } }, () => {
    if (isFailing) throw new Error('no tenant')
    return copy()
  })
  const api = apiOf(open())
  t.equal(await api.read(), null)
  isFailing = false
  t.strictSame(await api.read(), CALL_STORE)
  t.strictSame(logs.map(({ err, route }) => [err?.message, route]), [['no tenant', '/']])
})
