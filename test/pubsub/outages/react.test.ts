import { QueryClient, QueryObserver } from '@tanstack/react-query'
import t, { type Test } from 'tap'
import { connect, createApi, queryOf, refetchOn, type Api } from '../../../src/client/index.ts'
import { createProcedure, typed } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { injectWebSocket } from '../../../src/testing/index.ts'
import { loadReact, renderHook } from '../../helpers/client/react.ts'
import { startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const react = loadReact()
const database = { text: 'old' }
const procedures = {
  read: createProcedure().query({ handler: () => database.text }),
  changes: createProcedure().join({
    message: typed<{ refetch: Array<{ path?: string }> }>(),
    async handler (_input, call) {
      await call.subscribe('changes')
      return 0
    }
  })
}

async function start (t: Test) {
  const network = new MemoryNetwork()
  const inner = network.createEngine()
  let beginOutage!: () => void
  const engine: typeof inner = {
    ...inner,
    start (listener) {
      // The broker has been silent for 6 s, so no time has to pass.
      beginOutage = () => {
        listener.down(undefined, 6_000)
        network.goDown()
      }
      return inner.start(listener)
    }
  }
  const { app } = await startServer(t, (app) => {
    app.get('/', { websocketHandler: { procedures } })
  }, { websock: { engine } })
  const options = { WebSocket: injectWebSocket(app), firstWaitMs: 5, onError () {} }
  const client = connect<any>('ws://localhost/', options)
  t.teardown(() => client.close())
  const change = (): void => { app.websock.broadcast('changes', { refetch: [{}] }) }
  return { api: createApi(client) as Api<typeof procedures>, network, beginOutage, change }
}

void t.test('useJoin applies the messages of a stale join, and is not live', async (t) => {
  const { api, network, beginOutage, change } = await start(t)
  const useCount = () => react.hooks.useJoin(api.changes, undefined, { onMessage: (n) => n + 1 })
  const hook = renderHook(t, react, useCount, {})
  await hook.until(({ status }) => status === 'live')
  beginOutage()
  await hook.until(({ status }) => status === 'rejoining')
  change()
  await hook.until(({ value }) => value === 1)
  network.goUp()
  await hook.until(({ value }) => value === 0)
  t.strictSame(hook.history(({ status, value }) => `${status} ${value}`), [
    'joining undefined', 'live 0', 'rejoining 0', 'rejoining 1', 'live 0'
  ])
})

void t.test('refetchOn reports a stale join, and still refetches', async (t) => {
  const { api, beginOutage, change } = await start(t)
  const queryClient = new QueryClient()
  const events: string[] = []
  const subscription = refetchOn(api.changes, undefined, {
    queryClient,
    throttleMs: 1,
    onJoin: () => events.push('join'),
    onInterrupt: ({ code }) => events.push(code)
  })
  t.teardown(() => subscription.leave())
  await until(() => events.length === 1)
  const observer = new QueryObserver(queryClient, queryOf(api.read, undefined))
  t.teardown(observer.subscribe(() => {}))
  await until(() => observer.getCurrentResult().data === 'old')

  beginOutage()
  await until(() => events.length === 2)
  database.text = 'new'
  change()
  await until(() => observer.getCurrentResult().data === 'new')
  t.strictSame(events, ['join', 'STALE'])
})
