import type { PoolClient } from 'pg'
import { createWriteOnce } from '../../src/engines/postgres-engine.ts'
import { createProcedure, typed, type Call } from '../../src/index.ts'

interface State { user: string }

declare const secret: string
declare function transact<Result> (work: (db: PoolClient) => Promise<Result>): Promise<Result>

const procedure = createProcedure<{ State: State }>()
const writeOnce = createWriteOnce<Call<State>, PoolClient>({
  secret, user: (call) => call.state.user, transaction: transact
})

// It accepts a call with a context and declared errors, and returns the type of the write.
procedure.use(() => ({ role: 'editor' })).mutation({
  errors: { FULL: typed<{ limit: number }>() },
  async handler (_input, call) {
    const saved = await writeOnce(call, null, async () => ({ at: new Date() }))
    saved.at satisfies Date
  }
})

// Its options can read what a middleware has added, which the call must then have.
const writeAsTenant = createWriteOnce<Call<State, { tenant: string }>, PoolClient>({
  secret, user: ({ context, state }) => `${context.tenant} ${state.user}`, transaction: transact
})
procedure.use(() => ({ tenant: 'acme' })).mutation({
  handler: (_input, call) => writeAsTenant(call, null, async () => {})
})
procedure.mutation({
  // @ts-expect-error The context has no tenant.
  handler: (_input, call) => writeAsTenant(call, null, async () => {})
})

// @ts-expect-error The secret is missing.
createWriteOnce<Call<State>, PoolClient>({ user: () => 'ann', transaction: transact })

createWriteOnce<Call<State>, PoolClient>({
  secret,
  user: (call) => call.state.user,
  // @ts-expect-error It does not return the result of `work`.
  transaction: async (work) => { await transact(work) }
})
