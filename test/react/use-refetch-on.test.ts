import { runInNewContext } from 'node:vm'
import type { ReactNode } from 'react'
import t, { type Test } from 'tap'
import { queryOf, ReplyError } from '../../src/client/index.ts'
import { createProcedure, typed } from '../../src/index.ts'
import { keyOf } from '../../src/react/input-key.ts'
import { loadReact, renderHook, serve } from '../helpers/client/react.ts'
import { Store } from '../helpers/client/tanstack.ts'
import { until } from '../helpers/until.ts'

const react = loadReact()
const { createElement, startTransition, Suspense, useEffect } = react.React
const { QueryClient, useQuery } = react.query
const { useRefetchOn } = react.hooks

function createQueryClient () {
  const queries = { gcTime: Infinity, staleTime: Infinity }
  return new QueryClient({ defaultOptions: { queries } })
}

async function start (t: Test) {
  const store = new Store()
  const joined: string[] = []
  const changesOf = createProcedure().join({
    input: typed<string>(),
    message: typed<{ refetch: [{}] }>(),
    async handler (team, call) {
      joined.push(team)
      await call.subscribe(team)
    }
  })
  const server = await serve(t, { ...store.procedures, changesOf })
  return { ...server, store, joined, queryClient: createQueryClient() }
}

void t.test('queries follow changes, and the status the join', async (t) => {
  const { api, app, network, store, queryClient } = await start(t)
  const hook = renderHook(t, react, () => ({
    // A new array at each render.
    ...useRefetchOn(api.changes, undefined, { queryClient, only: [{}], throttleMs: 2 }),
    row: useQuery(queryOf(api.rows.get, { id: 0 }), queryClient).data
  }), {})
  await hook.until(({ status, row }) => status === 'live' && row === 0)
  await store.write(app, 0)
  await hook.until(({ row }) => row === 1)

  network.disconnect()
  await hook.until(({ status }) => status === 'rejoining')
  await store.write(app, 0)
  network.reconnect()
  await hook.until(({ status, row }) => status === 'live' && row === 2)

  await app.websock.revoke('session')
  const { error, rejoin } = await hook.until(({ status }) => status === 'failed')
  t.ok(error instanceof ReplyError)
  await store.write(app, 0)
  rejoin()
  await hook.until(({ status, row }) => status === 'live' && row === 3)
  t.strictSame(hook.history(({ status }) => status), [
    'joining', 'live', 'rejoining', 'live', 'failed', 'joining', 'live'
  ])
  hook.unmount()
  await until(() => !queryClient.getQueryCache().hasListeners())
})

void t.test('the screen stays current in a suspended transition', async (t) => {
  const { api, app, store, joined, queryClient } = await start(t)
  const screen = { text: '', hasSuspended: false }
  function Details ({ team }: { team: string }): null {
    if (team !== 'slow') return null
    screen.hasSuspended = true
    throw new Promise(() => {})
  }
  const wrap = (page: ReactNode, team: string) =>
    createElement(Suspense, null, page, createElement(Details, { team }))
  const otherClient = createQueryClient()
  const hook = renderHook(t, react, (team: string) => {
    const options = { queryClient: team === 'slow' ? otherClient : queryClient, throttleMs: 2 }
    const { status } = useRefetchOn(api.changesOf, team, options)
    const { data } = useQuery(queryOf(api.rows.get, { id: 0 }), queryClient)
    useEffect(() => { screen.text = `${team} ${status} ${data}` })
  }, 'a', { wrap })
  await until(() => screen.text === 'a live 0')

  startTransition(() => hook.render('slow'))
  await until(() => screen.hasSuspended)
  store.rows[0] = 1
  app.websock.broadcast('a', { refetch: [{}] })
  await until(() => screen.text === 'a live 1')

  store.rows[0] = 2
  startTransition(() => hook.render('b'))
  await until(() => screen.text === 'b live 2')
  t.strictSame([joined, otherClient.getQueryCache().hasListeners()], [['a', 'b'], false])
})

void t.test('follows its options, and reports invalid ones', async (t) => {
  const { api, queryClient } = await start(t)
  type Options = Parameters<typeof useRefetchOn>[2]
  const hook = renderHook(t, react, (options: Options) => {
    return useRefetchOn(api.changes, undefined, options)
  }, { queryClient, enabled: false })
  await hook.until(({ status }) => status === 'idle')
  hook.render({ queryClient })
  await hook.until(({ status }) => status === 'live')

  const other = createQueryClient()
  hook.render({ queryClient: other })
  await until(() => other.getQueryCache().hasListeners())
  t.equal(queryClient.getQueryCache().hasListeners(), false)

  hook.render({ queryClient, throttleMs: -1 })
  const { error } = await hook.until(({ status }) => status === 'failed')
  t.match(error?.message, /throttleMs must be/)
})

void t.test('the hooks tell inputs with sets, maps and bigints apart', async (t) => {
  const keys = [
    7, '7', '7n', 7n, [], {}, new Set(), new Map(), new Set([7n]), new Map([[7n, 1]]),
    runInNewContext('new Set([1])'), runInNewContext('new Map([[1, 2]])')
  ].map(keyOf)
  t.equal(new Set(keys).size, keys.length)
})
