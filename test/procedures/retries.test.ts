// The library's client retries calls against a real server.
import t from 'tap'
import { WebSocket } from 'ws'
import { connect, createApi } from '../../src/client/index.ts'
import { topic } from '../../src/index.ts'
import type { Callback } from '../helpers/procedures/failures.ts'
import { procedure, start, statusError } from '../helpers/procedures/server.ts'
import type { Teardown } from '../helpers/server.ts'

const RETRY = { retry: true }

/** Returns the client's api for a route with the mutation `save`. */
async function startWithClient (t: Teardown, handler: Callback) {
  const { server } = await start(t, { save: procedure.mutation({ handler }) })
  const client = connect(server.url('/'), { WebSocket, firstWaitMs: 1 })
  t.teardown(() => client.close())
  return { api: createApi(client) as any }
}

void t.test('an error reply is final, even with retry', async (t) => {
  let calls = 0
  const { api } = await startWithClient(t, () => {
    calls++
    throw statusError(503)
  })
  await t.rejects(api.save(undefined, RETRY), { name: 'ReplyError', statusCode: 503 })
  await api.state()
  t.equal(calls, 1)
})

void t.test('a call that loses its reply is retried with its ref, and appends once', async (t) => {
  const room = topic('room', { keep: { messages: 10, ms: 60_000 } })
  const attempts: object[] = []
  const { api } = await startWithClient(t, async (_input, { append, ref, ws }) => {
    attempts.push({ ref, position: await append(room, { text: 'hi' }, { id: ['ann', ref] }) })
    if (attempts.length === 1) ws.close(1012)
    return attempts.length
  })
  t.equal(await api.save(undefined, RETRY), 2)
  t.strictSame(attempts, [attempts[0], attempts[0]])
})
