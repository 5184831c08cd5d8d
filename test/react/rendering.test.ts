// Server-side rendering, hot reloading and <Activity>.
import { createRequire } from 'node:module'
import type { ReactNode } from 'react'
import t, { type Test } from 'tap'
import { connect, createApi, type Api } from '../../src/client/index.ts'
import { loadReact, renderHook, serve, type Libraries } from '../helpers/client/react.ts'
import { until } from '../helpers/until.ts'
import { append, buildProcedures, describe } from './procedures.ts'

const require = createRequire(import.meta.url)

type TestApi = Api<ReturnType<typeof buildProcedures>['procedures']>

// What Vite and Next.js use for hot reloading. It must be installed before React is loaded.
const refresh = require('react-refresh/runtime')
refresh.injectIntoGlobalHook(globalThis)

/** A join, a stream that ends, and one that does not. */
function usePage ({ hooks }: Libraries, api: TestApi): string {
  return [
    hooks.useJoin(api.room, { id: 'a' }, { onMessage: append }),
    hooks.useStream(api.words, { words: ['x'] }),
    hooks.useStream(api.words, { words: ['y'], hang: true })
  ].map(describe).join(', ')
}

function assertRestarted (t: Test, events: string[], history: string[]): void {
  t.strictSame(events.filter((event) => /^(join|start)/.test(event)).sort(), [
    'join a', 'join a', 'start x', 'start y', 'start y'
  ], 'the finished stream has run once')
  t.ok(history.includes('rejoining a 1, ended x, streaming'), 'the join keeps its value as stale')
  t.strictSame(history.filter((line) => /^joining|failed/.test(line)), [])
}

const react = loadReact()
const { createElement } = react.React

void t.test('a server renders the first state and calls nothing', async (t) => {
  const { procedures, events } = buildProcedures()
  const { api, client } = await serve(t, procedures)
  const warnings = t.capture(console, 'error')
  const Page = () => `${react.hooks.useStatus(client)}, ${usePage(react, api)}`

  t.equal(react.renderToString(createElement(Page)), 'connecting, joining, streaming, streaming')
  await api.flush()
  t.strictSame([events, warnings.args()], [[], []])
})

void t.test('hot reloading keeps values, and repeats no stream', async (t) => {
  const { procedures, events } = buildProcedures()
  const { api } = await serve(t, procedures)
  // In StrictMode, React 19 does not run the effects of an edited component again.
  const hook = renderHook(t, react, () => usePage(react, api), {}, { isStrict: false })
  refresh.register(hook.Component, 'Component')
  await hook.until((page) => page === 'live a 1, ended x, streaming y')
  hook.renders.length = 0

  const Edited: typeof hook.Component = (props) => hook.Component(props)
  refresh.register(Edited, 'Component')
  refresh.performReactRefresh()
  await hook.until((page) => page === 'live a 2, ended x, streaming y')
  assertRestarted(t, events, hook.history(String))
})

void t.test('a hidden <Activity> leaves, and joins when shown', async (t) => {
  const { procedures, events } = buildProcedures()
  const { api } = await serve(t, procedures)
  const { Activity } = react.React as any
  const wrap = (page: ReactNode, mode: string) => createElement(Activity, { mode }, page)
  const hook = renderHook(t, react, () => usePage(react, api), 'visible', { wrap })
  await hook.until((page) => page === 'live a 1, ended x, streaming y')
  hook.renders.length = 0

  hook.render('hidden')
  await until(() => events.includes('leave a') && events.includes('cancel y'))
  hook.render('visible')
  await hook.until((page) => page === 'live a 2, ended x, streaming y')
  assertRestarted(t, events, hook.history(String))
})

void t.test('a client with an aborted signal needs no WebSocket class', async (t) => {
  const options = { WebSocket: null as never }
  t.throws(() => connect('ws://127.0.0.1/', options), /no global WebSocket/)

  const client = connect<any>('ws://127.0.0.1/', { ...options, signal: AbortSignal.abort() })
  t.equal(client.getSnapshot().status, 'closed')
  await t.rejects((createApi(client) as TestApi).flush(), { message: /the client is closed/ })
})
