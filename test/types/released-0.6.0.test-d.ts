// How programs for 0.6.0 use types that have changed since.
import type { FastifyInstance } from 'fastify'
import WebSocket from 'ws'
import { queryOf, type QueryReference } from '../../src/client/index.ts'
import { withPolling, type WebSocketWithPolling } from '../../src/client/polling/index.ts'
import { createProcedure, defineWebsocketRoute, typed } from '../../src/index.ts'
import { connect, type TestApi } from '../../src/testing/index.ts'
import { expectType } from './expect.ts'

const procedure = createProcedure()
const userProcedures = { me: procedure.query({ handler: () => 'ann' }) }
export const users = defineWebsocketRoute({ websocketHandler: { procedures: userProcedures } })
export const notes = defineWebsocketRoute({
  websocketHandler: {
    procedures: { notes: { add: procedure.mutation({ input: typed<string>(), handler: () => 1 }) } }
  }
})

// A test connection has no `api`, so one variable serves routes with different procedures.
export async function reuse (app: FastifyInstance): Promise<void> {
  let client = await connect<typeof users>(app, '/users')
  expectType<string>()(await client.api.me())
  // @ts-expect-error -- a procedure of the other route
  await client.api.notes.add('Hello')
  client = await connect<typeof notes>(app, '/notes')
  await client.close()
}

export async function findApi (app: FastifyInstance): Promise<TestApi<typeof userProcedures>> {
  return (await connect<typeof users>(app, '/users')).api
}

// The input of `queryOf` is never `skipToken`, and its `queryFn` is always a function.
function buildOptions<Input, Output> (query: QueryReference<Input, Output>, input: Input) {
  return { queryKey: [input], queryFn: () => query(input) }
}
export const mocks: Array<typeof queryOf> = [
  (query, input) => ({ queryKey: [input], queryFn: () => query(input) }),
  (query, input) => ({ queryKey: [input], queryFn: ({ signal }) => query(input, { signal }) }),
  (query, input) => buildOptions(query, input),
  buildOptions,
  (query, input) => {
    const { queryKey, queryFn } = queryOf(query, input)
    return { queryKey, queryFn: (context) => queryFn(context) }
  }
]

// `withPolling` has one parameter.
expectType<WebSocketWithPolling[]>()([WebSocket].map(withPolling))
// @ts-expect-error -- a misspelt option
withPolling(WebSocket, { header: {} })
