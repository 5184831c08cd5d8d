// Runs the built client without the methods that Safari gained in 15.4.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createContext, runInContext } from 'node:vm'
import { QueryClient, QueryObserver } from '@tanstack/react-query'
import { transformSync } from 'esbuild'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import type * as Library from '../../../src/client/index.ts'
import {
  createProcedure, defineWebsocketRoute, topic, typed, type ContractOf
} from '../../../src/index.ts'
import { startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

// The page has built-ins of its own, so the server's stay complete.
const page = createContext({ AbortController, clearTimeout, performance, setTimeout, WebSocket })
const bundle = readFileSync(join(import.meta.dirname, '../../../dist/client/index.mjs'), 'utf8')
runInContext('delete Object.hasOwn; delete Array.prototype.at', page)
runInContext(transformSync(bundle, { format: 'iife', globalName: 'library' }).code, page)
const { connect, createApi, refetchOn } = page.library as typeof Library

const changes = topic<{ Message: Library.RefetchMessage }>('changes')
const procedure = createProcedure()
const procedures = {
  order: procedure.query({ handler: () => ({ placedAt: new Date(5000) }) }),
  watch: procedure.join({
    message: typed<Library.RefetchMessage>(),
    async handler (_input, call) {
      await call.subscribe(changes)
    }
  })
}
const route = defineWebsocketRoute({ websocketHandler: { procedures } })

async function start (t: Test) {
  const { app, url } = await startServer(t, (app) => app.get('/ws', route))
  const client = connect<ContractOf<typeof route>>(url('/ws'), {
    onError: (error) => { t.fail(String(error)) }
  })
  t.teardown(() => client.close())
  return { app, api: createApi(client) }
}

void t.test('a result with a date arrives', async (t) => {
  const { api } = await start(t)
  const { placedAt } = await api.order()
  t.equal(placedAt.getTime(), 5000)
})

void t.test('refetchOn matches the input in a handwritten key', async (t) => {
  const { app, api } = await start(t)
  const queryClient = new QueryClient({ defaultOptions: { queries: { gcTime: Infinity } } })
  await new Promise((resolve, reject) => {
    const options = { queryClient, throttleMs: 1, onJoin: resolve, onError: reject }
    t.teardown(refetchOn(api.watch, undefined, options).leave)
  })
  const fetched: string[] = []
  for (const name of ['ann', 'bob']) {
    const queryKey: string[] = runInContext(`['users', '${name}']`, page)
    const observer = new QueryObserver(queryClient, { queryKey, queryFn: () => fetched.push(name) })
    t.teardown(observer.subscribe(() => {}))
  }
  await until(() => queryClient.isFetching() === 0)

  app.websock.broadcast(changes, { refetch: [{ path: 'users', input: 'bob' }] })
  await until(() => fetched.length > 2)
  t.strictSame(fetched, ['ann', 'bob', 'bob'])
})
