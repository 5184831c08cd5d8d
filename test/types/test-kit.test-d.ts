// The `api` of a test connection has the procedures of its own route.
import type { FastifyInstance } from 'fastify'
import { createProcedure, defineWebsocketRoute, typed } from '../../src/index.ts'
import { connect, type TestApi, type TestConnection } from '../../src/testing/index.ts'
import { expectType } from './expect.ts'

const procedure = createProcedure()
const userProcedures = { me: procedure.query({ handler: () => 'ann' }) }
export const users = defineWebsocketRoute({ websocketHandler: { procedures: userProcedures } })
export const notes = defineWebsocketRoute({
  websocketHandler: {
    procedures: { notes: { add: procedure.mutation({ input: typed<string>(), handler: () => 1 }) } }
  }
})

export async function reuse (app: FastifyInstance): Promise<void> {
  let client = await connect<typeof users>(app, '/users')
  expectType<string>()(await client.api.me())
  // @ts-expect-error -- a procedure of the other route
  await client.api.notes.add('Hello')
  // @ts-expect-error -- `client.api.me` would compile, and fail
  client = await connect<typeof notes>(app, '/notes')
}

export async function findApi (app: FastifyInstance): Promise<TestApi<typeof userProcedures>> {
  return (await connect<typeof users>(app, '/users')).api
}

// A type without the contract accepts a connection to any route.
export async function open (app: FastifyInstance): Promise<Array<TestConnection<any, any>>> {
  return [await connect<typeof users>(app, '/users'), await connect<typeof notes>(app, '/notes')]
}

type Reply = { event: 'error', message: string } | { id: number, status: 'ok' | 'error' }

// `event` decides where a message has the value there, although another field has it too.
export async function readError (client: TestConnection<Reply, never>): Promise<void> {
  expectType<string>()((await client.next('error')).message)
  // @ts-expect-error -- no message has this value
  await client.next('missing')
}
