// Runs the advice of "Cancellation and cleanup".
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { setImmediate as turn } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { readStream } from '../../../src/client/index.ts'
import { joinRoom } from '../../helpers/client/open-client.ts'
import {
  evaluateBlock, openTab, procedure, serveProcedures
} from '../../helpers/manual/procedure-blocks.ts'
import { gate, until } from '../../helpers/until.ts'

const FAILED_CHANNEL = 'fastify-websock:callback:failed'

/** Reports an abort as openai and axios do: neither as an `AbortError`, nor with a cause. */
class Llm {
  isStopped = false

  async * summarize (boardId: string, { signal }: { signal: AbortSignal }) {
    yield 'first'
    if (boardId === 'broken') throw new Error('out of credit')
    await once(signal, 'abort')
    this.isStopped = true
    throw new Error('stopped')
  }
}

/** Reads the first token of a page's stream. `finish` shuts down, and returns the failures. */
async function startSummary (t: Test, page: string, boardId = 'b1') {
  const tracked: string[] = []
  const track = ({ error }: any): void => { tracked.push(error.message) }
  subscribe(FAILED_CHANNEL, track)
  t.teardown(() => unsubscribe(FAILED_CHANNEL, track))

  const llm = new Llm()
  const procedures = await evaluateBlock(page, 'llm.summarize', '{ summarize }', { llm })
  const server = await serveProcedures(t, procedures)
  const { api, client } = openTab(t, server)
  const tokens = readStream(api.summarize, { boardId })
  t.equal((await tokens.next()).value, 'first')

  async function finish () {
    await server.app.close()
    return { tracked, logged: server.logs.map(({ err }) => err?.message) }
  }
  return { client, llm, tokens, finish }
}

void t.test('reports a library\'s own abort error without the catch', async (t) => {
  const { llm, tokens, finish } = await startSummary(t, 'guides/streams')
  await tokens.return!()
  await until(() => llm.isStopped)
  t.strictSame(await finish(), { tracked: ['stopped'], logged: ['stopped'] })
})

for (const cause of ['a Stop button', 'a closed tab', 'a shutdown']) {
  void t.test(`the catch reports nothing after ${cause}`, async (t) => {
    const { client, llm, tokens, finish } = await startSummary(t, 'guides/cancellation')
    if (cause === 'a Stop button') await tokens.return!()
    if (cause === 'a closed tab') client.close()
    if (cause !== 'a shutdown') await until(() => llm.isStopped)
    t.strictSame(await finish(), { tracked: [], logged: [] })
  })
}

void t.test('the catch still reports a real failure', async (t) => {
  const { tokens, finish } = await startSummary(t, 'guides/cancellation', 'broken')
  await t.rejects(tokens.next(), { name: 'ReplyError', statusCode: 500 })
  t.strictSame(await finish(), { tracked: ['out of credit'], logged: ['out of credit'] })
})

void t.test('a mutation outlasts its tab only if its writes ignore the signal', async (t) => {
  for (const passesSignal of [true, false]) {
    const writes: string[] = []
    const checkout = procedure.mutation({
      async handler (_input, { signal }) {
        writes.push('payment')
        await once(signal, 'abort')
        writes.push(await turn('order', passesSignal ? { signal } : {}))
      }
    })
    const server = await serveProcedures(t, { checkout })
    const { api, client } = openTab(t, server)
    const result = api.checkout()
    await until(() => writes.length === 1)
    client.close()
    await t.rejects(result, { code: 'lost' })
    await server.app.close()

    t.strictSame(writes, passesSignal ? ['payment'] : ['payment', 'order'])
    t.strictSame(server.logs, [])
  }
})

void t.test('a leave callback can run after the client has rejoined', async (t) => {
  const events: string[] = []
  const left = gate()
  const watch = procedure.join({
    handler (_input, call) {
      const number = events.length + 1
      events.push(`join ${number}`)
      call.defer(() => {
        events.push(`leave ${number}`)
        left.open()
      })
    }
  })
  const tab = openTab(t, await serveProcedures(t, { watch }))
  const room = await joinRoom(tab.client)
  const dropOldConnection = tab.abandonSocket()
  await until(() => room.joins.length === 2)
  dropOldConnection()
  await left.opened
  t.strictSame(events, ['join 1', 'join 2', 'leave 1'])
})
