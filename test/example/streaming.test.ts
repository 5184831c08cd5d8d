import { once } from 'node:events'
import t from 'tap'
import type { Teardown } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'
import { errorOf, openClient, startPlugin } from './helpers.ts'

async function start (t: Teardown) {
  const stopped: string[] = []
  async function * model (prompt: string, signal: AbortSignal) {
    try {
      yield 'first'
      if (prompt === 'fail') throw new Error('out of credit')
      if (prompt === 'endless' && !signal.aborted) await once(signal, 'abort')
      signal.throwIfAborted()
      yield 'last'
    } finally {
      stopped.push(prompt)
    }
  }
  const server = await startPlugin(t, 'recipes/streaming', { options: { model } })
  const client = openClient(t, server.url('/ws/generate'))
  const tokens: string[] = []
  client.on('token', ({ id, text }: any) => tokens.push(`${id} ${text}`))
  const generate = (id: string, prompt: string) => client.request({ event: 'generate', id, prompt })
  return { server, client, tokens, stopped, generate }
}

void t.test('replies after the last token', async (t) => {
  const { tokens, generate } = await start(t)
  t.strictSame(await generate('a', 'short'), { cancelled: false })
  t.strictSame(tokens, ['a first', 'a last'])
})

void t.test('cancels a model that rejects when it is aborted', async (t) => {
  const { server, client, tokens, generate } = await start(t)
  const response = generate('a', 'endless')
  await until(() => tokens.length === 1)
  client.send({ event: 'cancel' })
  t.strictSame(await response, { cancelled: true })
  t.strictSame(server.logs, [])
})

void t.test('a new prompt cancels the running response', async (t) => {
  const { tokens, generate } = await start(t)
  const first = generate('a', 'endless')
  await until(() => tokens.length === 1)
  t.strictSame(await generate('b', 'short'), { cancelled: false })
  t.strictSame(await first, { cancelled: true })
  t.strictSame(tokens, ['a first', 'b first', 'b last'])
})

void t.test('an invalid prompt or a failing model rejects only its own request', async (t) => {
  const { generate } = await start(t)
  t.match(await errorOf(generate('a', 'x'.repeat(1001))), { statusCode: 400 })
  t.match(await errorOf(generate('b', 'fail')), { statusCode: 500 })
  t.strictSame(await generate('c', 'short'), { cancelled: false })
})

void t.test('a shutdown stops the model and rejects the request', async (t) => {
  const { server, tokens, stopped, generate } = await start(t)
  const failure = errorOf(generate('a', 'endless'))
  await until(() => tokens.length === 1)
  await server.app.close()
  t.match(await failure, { code: 'lost' })
  t.strictSame(stopped, ['endless'])
})
