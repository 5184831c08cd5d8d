import type { Call } from 'fastify-websock'
import { createWriteOnce } from 'fastify-websock/postgres'
import type { PoolClient } from 'pg'
import type { State } from './procedure.ts'

export const secret = process.env['JWT_SECRET']

export const writeOnce = createWriteOnce<Call<State>, PoolClient>({
  // The app does not start without it. The random one is only for a test of a single procedure.
  secret: secret ?? crypto.randomUUID(),
  user: (call) => call.state.user,
  transaction: (work, call) => call.server.pg.transact(work)
})
