// Runs the examples of "Keeping queries current", and the room and session of the React guide.
import { createRequire } from 'node:module'
import { compileFunction } from 'node:vm'
import { transformSync } from 'esbuild'
import * as zodProvider from 'fastify-type-provider-zod'
import type { ReactNode } from 'react'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import * as websockClient from '../../../src/client/index.ts'
import * as websock from '../../../src/index.ts'
import { loadReact, renderHook, serve, type Libraries } from '../../helpers/client/react.ts'
import { namedBlocksOf, readPage } from '../../helpers/manual/pages.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { startServer } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'

const require = createRequire(import.meta.url)
const { connect, createApi, queryOf } = websockClient
const pages = ['guides/refetching', 'guides/react', 'reference/react-api']
  .map((page) => readPage(`docs/${page}.md`)).join('')
const blocks = new Map(namedBlocksOf(pages).map(({ name, text }) => [name, text]))

/** Runs a block, and returns its exports. `modules` replaces imports, and `db` is a global. */
function runBlock (source: string, react: Libraries, modules: object = {}, db?: object): any {
  const { code } = transformSync(source, { loader: 'tsx', format: 'cjs' })
  const replaced: Record<string, unknown> = {
    '@tanstack/react-query': react.query,
    'fastify-websock': websock,
    'fastify-websock/client': websockClient,
    react: react.React,
    ...modules
  }
  const module = { exports: {} }
  const load = (name: string): unknown => replaced[name] ?? require(name)
  const scope = { module, require: load, React: react.React, db, window: new EventTarget() }
  compileFunction(code, Object.keys(scope))(...Object.values(scope))
  return module.exports
}

/** A database in which a ticket has its tenant's name as its title, until it is saved. */
class Database {
  readonly #titles = new Map<number, string>()
  /** The id of each read, in order. */
  readonly reads: number[] = []

  async findTicket (tenant: string, id: number) {
    this.reads.push(id)
    return { id, title: this.#titles.get(id) ?? tenant }
  }

  async saveTicket (_tenant: string, { id, title }: { id: number, title: string }) {
    this.#titles.set(id, title)
  }
}

/** Serves the procedures of tickets.ts. The URL's query names the tenant. */
async function serveTickets (t: Test, react: Libraries, source = blocks.get('tickets.ts')!) {
  const db = new Database()
  const { procedures } = runBlock(source, react, {}, db)
  const { app, url } = await startServer(t, (app) => {
    app.setValidatorCompiler(zodProvider.validatorCompiler)
    app.setSerializerCompiler(zodProvider.serializerCompiler)
    app.get('/', { websocketHandler: { init: ({ query }, ws) => ws.ok(query), procedures } })
  })

  function openClient (tenant: string) {
    const client = connect<any>(url(`/?tenant=${tenant}`), { WebSocket })
    t.teardown(() => client.close())
    return client
  }
  return { app, db, procedures, openClient, openApi: (): any => createApi(openClient('ann')) }
}

const react = loadReact()
const { createElement, useContext } = react.React
const { useRefetchOn } = react.hooks
const { hydrate, QueryClientProvider, useQuery, useQueryClient } = react.query

/** Starts no timers for garbage collection, which would keep the process alive. */
class QueryClient extends react.query.QueryClient {
  constructor () {
    const queries = { gcTime: Infinity, staleTime: Infinity, retry: false }
    super({ defaultOptions: { queries, mutations: { gcTime: Infinity } } })
  }
}
const tanstack = { '@tanstack/react-query': { ...react.query, QueryClient } }

function provide (client: QueryClient) {
  return { wrap: (page: ReactNode) => createElement(QueryClientProvider, { client }, page) }
}

function useTitle (api: any, id: number, more: object = {}): string | undefined {
  return useQuery<any>({ ...queryOf(api.tickets.get, { id }), ...more }).data?.title
}

function useJoinStatus (api: any, more: object = {}): string {
  const options = { queryClient: useQueryClient(), throttleMs: 2, ...more }
  return useRefetchOn(api.changes, undefined, options).status
}

/** Switches from Ann to Bob, and returns the titles that Bob's page has rendered. */
async function switchUser (t: Test, source: string): Promise<unknown[]> {
  const { openClient } = await serveTickets(t, react)
  let user = 'ann'
  const { startSession, SessionContext, SessionProvider } = runBlock(source, react, {
    ...tanstack,
    'fastify-websock/client': { ...websockClient, connect: () => openClient(user) }
  })
  const ann = startSession(user)
  const hook = renderHook(t, react, () => {
    const session = useContext<any>(SessionContext)
    return { session, status: useJoinStatus(session.api), title: useTitle(session.api, 1) }
  }, ann, { wrap: (page, session) => createElement(SessionProvider, { session }, page) })
  await hook.until(({ status, title }) => status === 'live' && title === 'ann')

  ann.client.close()
  user = 'bob'
  const bob = startSession(user)
  hook.render(bob)
  await hook.until(({ session, status, title }) => {
    return session === bob && status === 'live' && title !== undefined
  })
  const renders = hook.renders.filter(({ result }) => result.session === bob)
  return [...new Set(renders.map(({ result }) => result.title))]
}

void t.test("the key hides the previous user's data", async (t) => {
  const source = blocks.get('session.tsx')!
  t.strictSame(await switchUser(t, source), [undefined, 'bob'])
  t.strictSame(await switchUser(t, source.replace(' key={session.id}', '')), ['ann'])
})

void t.test('refetches only enabled queries with a known key', async (t) => {
  const { openApi } = await serveTickets(t, react)
  const api = openApi()
  const { queryKey } = queryOf(api.tickets.get, { id: 1 })
  const hook = renderHook(t, react, (isSecondEnabled: boolean) => {
    // The queries wait for the join, so that only messages refetch them.
    const enabled = useJoinStatus(api) === 'live'
    return [
      useTitle(api, 1, { enabled }),
      useTitle(api, 1, { enabled, queryKey: ['ticket', 1] }),
      useTitle(api, 1, { enabled, queryKey: ['ann', ...queryKey] }),
      useTitle(api, 2, { enabled: enabled && isSecondEnabled })
    ].join()
  }, true, provide(new QueryClient()))
  await hook.until((titles) => titles === 'ann,ann,ann,ann')

  hook.render(false)
  await hook.until((_titles, isSecondEnabled) => !isSecondEnabled)
  await api.tickets.save({ id: 2, title: 'new' })
  // The second refetch shows that the round of the first has passed.
  for (const title of ['draft', 'new']) {
    await api.tickets.save({ id: 1, title })
    await hook.until((titles) => titles.startsWith(title))
  }
  t.equal(hook.renders.at(-1)!.result, 'new,ann,ann,ann')

  hook.render(true)
  await hook.until((titles) => titles === 'new,ann,ann,new')
})

void t.test('shows the notice while the first join fails', async (t) => {
  let isDown = true
  const changes = websock.createProcedure().join({
    message: websock.typed<object>(),
    handler () {
      if (isDown) throw new Error('The database is down')
    }
  })
  const { api, network } = await serve(t, { changes })
  const { LiveQueries } = runBlock(blocks.get('live-queries.tsx')!, react, {
    'fastify-websock/react': react.hooks
  })
  const useHasNotice = () => LiveQueries({ api }) !== null
  const hook = renderHook(t, react, useHasNotice, {}, provide(new QueryClient()))

  await hook.until((hasNotice) => hasNotice)
  isDown = false
  await hook.until((hasNotice) => !hasNotice)
  network.disconnect()
  await hook.until((hasNotice) => hasNotice)
  t.strictSame(hook.history(String), ['false', 'true', 'false', 'true'])
})

void t.test("a rollback ends with another user's change", async (t) => {
  const { openApi } = await serveTickets(t, react)
  const [api, otherApi] = [openApi(), openApi()]
  const { useSaveTicket } = runBlock(blocks.get('use-save-ticket.ts')!, react)
  const rejection = gate()
  const slowApi = {
    tickets: {
      get: api.tickets.get,
      // Not a call, because a running mutation would delay the refetch.
      save: () => rejection.opened.then(() => Promise.reject(new Error('It failed')))
    }
  }
  const hook = renderHook(t, react, () => ({
    title: useTitle(api, 1, { enabled: useJoinStatus(api) === 'live' }),
    save: useSaveTicket(slowApi, 1)
  }), {}, provide(new QueryClient()))
  const { save } = await hook.until(({ title }) => title === 'ann')

  save.mutate('mine')
  await hook.until(({ title }) => title === 'mine')
  await otherApi.tickets.save({ id: 1, title: 'theirs' })
  await hook.until(({ title }) => title === 'theirs')
  rejection.open()
  const { title } = await hook.until(({ save }) => save.isError)
  t.equal(title, 'theirs')
})

void t.test('since keeps rendered data unless it has changed', async (t) => {
  const source = blocks.get('tickets.ts')!
    .replace('{tenant}`)', '{tenant}`, { keep: { messages: 1000, ms: 120_000 } })')
    .replace('subscribe }) => subscribe(', 'follow }) => follow(')
    .replace('reloadAfterCrash: true,', '')
  const { app, db, procedures, openApi } = await serveTickets(t, react, source)
  const { prefetchTicket } = runBlock(blocks.get('prefetch.ts')!, react, {
    ...tanstack,
    './tickets.ts': { procedures }
  })
  const queryClient = new QueryClient()
  const { since, state } = await prefetchTicket(app, 'ann', 1)
  hydrate(queryClient, state)
  hydrate(queryClient, (await prefetchTicket(app, 'ann', 2)).state)

  const api = openApi()
  await api.tickets.save({ id: 2, title: 'new' })
  const hook = renderHook(t, react, () => {
    return `${useJoinStatus(api, { since })} ${useTitle(api, 1)} ${useTitle(api, 2)}`
  }, {}, provide(queryClient))
  await hook.until((text) => text === 'live ann new')
  t.strictSame(db.reads, [1, 2, 2])
})

void t.test('a room keeps its lines and updates its users when it is recovered', async (t) => {
  const { procedures } = runBlock(blocks.get('room.ts')!, react)
  const { useRoom } =
    runBlock(blocks.get('use-room.ts')!, react, { 'fastify-websock/react': react.hooks })
  const { app, port } = await startServer(t, (app) => {
    app.get('/', { websocketHandler: { init: ({ query }, ws) => ws.ok(query), procedures } })
  })
  const chat = websock.topic<{ Message: object }>('chat', { keep: { messages: 500, ms: 120_000 } })
  const online = (): string => app.websock.presence('online').map(({ key }) => key).join()

  function openApi (user: string, port: number): any {
    const options = { WebSocket, firstWaitMs: 5, maxWaitMs: 20 }
    const client = connect<any>(`ws://127.0.0.1:${port}/?user=${user}`, options)
    t.teardown(() => client.close())
    return createApi(client)
  }
  const bob = websockClient.joinRoom(openApi('bob', port).room, undefined)
  await until(() => online() === 'bob')
  const network = await startProxy(t, port)
  const api = openApi('ann', network.port)
  const hook = renderHook(t, react, () => useRoom(api), {})
  await hook.until(({ value }) => value?.users.includes('bob'))
  await app.websock.broadcast(chat, { text: 'before' })
  await hook.until(({ value }) => value.lines.length === 1)

  network.disconnect()
  await hook.until(({ status }) => status === 'rejoining')
  bob.leave()
  await until(() => online() === '')
  await app.websock.broadcast(chat, { text: 'missed' })
  const rendersBefore = hook.renders.length
  network.reconnect()

  const { value } = await hook.until(({ value }) => value.lines.includes('missed'))
  t.strictSame(value, { users: ['ann'], lines: ['before', 'missed'] })
  const live = hook.renders.slice(rendersBefore).filter(({ result }) => result.status === 'live')
  t.notOk(live.some(({ result }) => result.value.users.includes('bob')), 'no live render has Bob')
  t.equal(app.websock.stats().kept.recovered, 1)
})
