// The advice on reactive input in example/recipes/vue-svelte-angular.md.
import { QueryClient } from '@tanstack/react-query'
import t, { type Test } from 'tap'
import { computed, reactive, ref, watchEffect } from 'vue'
import { WebSocket } from 'ws'
import { connect, createApi, queryOf } from '../../../src/client/index.ts'
import {
  createProcedure, defineWebsocketRoute, typed, type ContractOf
} from '../../../src/index.ts'
import { startServer } from '../../helpers/server.ts'

interface Filter {
  text: string
  tags: string[]
}

const echo = createProcedure().query({ input: typed<Filter>(), handler: (input) => input })
const route = defineWebsocketRoute({ websocketHandler: { procedures: { echo } } })

async function start (t: Test) {
  const { url } = await startServer(t, (app) => app.get('/ws', route))
  const client = connect<ContractOf<typeof route>>(url('/ws'), { WebSocket })
  t.teardown(() => client.close())
  const cache = new QueryClient({ defaultOptions: { queries: { gcTime: Infinity } } })
  return { api: createApi(client), cache }
}

/** Changes a reactive filter and refetches. Returns the data that is cached under its first key. */
async function refetchAfterChange (t: Test, toInput: (filter: Filter) => Filter): Promise<unknown> {
  const { api, cache } = await start(t)
  const filter = reactive({ text: 'old', tags: ['old'] })
  await cache.fetchQuery(queryOf(api.echo, toInput(filter)))
  filter.text = 'new'
  filter.tags[0] = 'new'
  await cache.refetchQueries()
  return cache.getQueryData(['echo', { text: 'old', tags: ['old'] }])
}

void t.test('a refetch sends the current values of whatever was not copied', async (t) => {
  const uncopied = await refetchAfterChange(t, (filter) => filter)
  t.strictSame(uncopied, { text: 'new', tags: ['new'] })
  const shallow = await refetchAfterChange(t, (filter) => ({ ...filter }))
  t.strictSame(shallow, { text: 'old', tags: ['new'] })
  const deep = await refetchAfterChange(t, (filter) => ({ ...filter, tags: [...filter.tags] }))
  t.strictSame(deep, { text: 'old', tags: ['old'] })
})

void t.test('a Vue ref in an input has to be unwrapped', async (t) => {
  const { api, cache } = await start(t)
  const text = ref('milk')
  // A ref becomes circular when an effect reads it, as a template does.
  t.teardown(watchEffect(() => text.value))

  const wrapped = queryOf(api.echo, { text, tags: [] } as unknown as Filter)
  await t.rejects(wrapped.queryFn(new AbortController()), /input is circular or nested too deeply/)
  const unwrapped = computed(() => queryOf(api.echo, { text: text.value, tags: [] }))
  t.strictSame(await cache.fetchQuery(unwrapped.value), { text: 'milk', tags: [] })
})
