import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import type * as ClientEntry from '../../../src/client/index.ts'
import { createProcedure, typed } from '../../../src/index.ts'
import { loadBuilt, loadExample } from '../../helpers/built.ts'
import { startServer } from '../../helpers/server.ts'
import { errorOf, gate } from '../../helpers/until.ts'

// The recipe recognizes the errors of the built client.
const { connect, createApi } = loadBuilt('fastify-websock/client') as typeof ClientEntry
const { createWriteQueue } = loadExample('recipes/ordered-writes')

const MAX_ATTEMPTS = 4

/** Each attempt of a text gets the next of its outcomes: a status, or a promise to wait for. */
async function setUp (t: Test, outcomes: Record<string, Array<number | Promise<void>>> = {}) {
  const attempts: Array<{ text: string, ref: string }> = []
  const save = createProcedure().mutation({
    input: typed<string>(),
    async handler (text, { ref }) {
      attempts.push({ text, ref })
      const statusCode = await outcomes[text]?.shift()
      if (statusCode !== undefined) throw Object.assign(new Error('failed'), { statusCode })
      return text
    }
  })
  const server = await startServer(t, (app) => {
    app.get('/', {
      websocketOptions: { maxMessageBytes: 1024 },
      websocketHandler: { procedures: { save } }
    })
  })
  const client = connect<any>(server.url('/'), { WebSocket, firstWaitMs: 1 })
  t.teardown(() => client.close())
  const api: any = createApi(client)
  const inOrder = createWriteQueue({ maxAttempts: MAX_ATTEMPTS, delayMs: 1 })
  const write = (text: string): Promise<string> =>
    inOrder((options: object) => api.save(text, options))
  return { api, inOrder, write, attempts, texts: () => attempts.map(({ text }) => text) }
}

void t.test('a write is repeated with its ref before the next one is sent', async (t) => {
  const { write, attempts, texts } = await setUp(t, { first: [500, 503, 429] })
  t.strictSame(await Promise.all([write('first'), write('second')]), ['first', 'second'])
  t.strictSame(texts(), ['first', 'first', 'first', 'first', 'second'])
  t.equal(new Set(attempts.map(({ ref }) => ref)).size, 2)
})

void t.test('a write that has timed out is repeated', async (t) => {
  const slow = gate()
  const { api, inOrder, write } = await setUp(t, { first: [slow.opened] })
  const refs: string[] = []
  const first = inOrder((options: { ref: string }) => {
    const isFirstAttempt = refs.push(options.ref) === 1
    if (!isFirstAttempt) slow.open()
    return api.save('first', { ...options, ...isFirstAttempt && { timeoutMs: 1 } })
  })
  t.strictSame(await Promise.all([first, write('second')]), ['first', 'second'])
  t.strictSame(refs, [refs[0], refs[0]])
})

void t.test('a permanent 500 rejects its write, and the next one goes ahead', async (t) => {
  const { write, texts } = await setUp(t, { first: Array(10).fill(500) })
  const [error] = await Promise.all([errorOf(write('first')), write('second')])
  t.match(error, { message: 'The write may not be saved', cause: { statusCode: 500 } })
  t.strictSame(texts(), [...Array(MAX_ATTEMPTS).fill('first'), 'second'])
})

void t.test('a 4xx is final, and proves nothing after a 500', async (t) => {
  const { write, texts } = await setUp(t, { rejected: [403], unknown: [500, 403] })
  t.match(await errorOf(write('rejected')), { name: 'ReplyError', statusCode: 403 })
  t.match(await errorOf(write('unknown')), { name: 'Error', cause: { statusCode: 403 } })
  t.strictSame(texts(), ['rejected', 'unknown', 'unknown'])
})

void t.test('a write that is too large is sent once', async (t) => {
  const { api, inOrder, write, texts } = await setUp(t)
  let count = 0
  const large = inOrder((options: object) => {
    count++
    return api.save('x'.repeat(2000), options)
  })
  const [error] = await Promise.all([errorOf(large), write('second')])
  t.match(error, { name: 'ClientError', code: 'invalid' })
  t.strictSame([count, texts()], [1, ['second']])
})
