import type { Call } from 'fastify-websock'
import { createWriteOnce } from 'fastify-websock/postgres'
import type { PoolClient } from 'pg'
import type { State } from './procedure.ts'

export const writeOnce = createWriteOnce<Call<State>, PoolClient>({
  // All nodes need the same one, so `setUp` requires it. A test of one procedure may go without.
  secret: process.env['JWT_SECRET'] ?? crypto.randomUUID(),
  user: (call) => call.state.user,
  transaction: (work, call) => call.server.pg.transact(work)
})
