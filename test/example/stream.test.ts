import { once } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import { connect } from '../helpers/client.ts'
import { startPlugin } from '../helpers/example/plugins.ts'

const ask = (prompt: string): string => JSON.stringify({ event: 'ask', prompt })

void t.test('streams tokens until the client cancels or disconnects', async (t) => {
  const ended: string[] = []
  const server = await startPlugin(t, 'stream', {
    options: {
      async * answer (prompt: string, signal: AbortSignal) {
        try {
          for (let n = 0; !signal.aborted; n++) {
            yield `${prompt} ${n}`
            await nextTurn()
          }
        } finally {
          ended.push(prompt)
        }
      }
    }
  })
  const client = await connect(t, server.url('/ws/stream'))
  t.strictSame(await client.askJson(ask('one')), { event: 'token', text: 'one 0' })
  t.strictSame(await client.nextJson(), { event: 'token', text: 'one 1' })
  client.send({ event: 'cancel' })
  let last: { event: string, cancelled?: boolean }
  do last = await client.nextJson()
  while (last.event === 'token')
  t.strictSame(last, { event: 'done', cancelled: true })
  t.strictSame(await client.askJson(ask('two')), { event: 'token', text: 'two 0' })
  client.socket.terminate()
  while (ended.length < 2) await nextTurn()
  t.strictSame(ended, ['one', 'two'], 'a disconnect stops the generator')
  t.strictSame(server.logs, [])
})

void t.test('a client that does not read pauses the generator, and gets all tokens', async (t) => {
  let made = 0
  const TOKENS = 400
  const server = await startPlugin(t, 'stream', {
    options: {
      async * answer () {
        for (; made < TOKENS; made++) yield `${made}`.padEnd(50_000, '.')
      }
    }
  })
  const client = await connect(t, server.url('/ws/stream'))
  client.socket.pause()
  client.send(ask('much'))
  let before = -1
  for (let quiet = 0; quiet < 200; quiet++) {
    if (made !== before) quiet = 0
    before = made
    await nextTurn()
  }
  t.ok(made < TOKENS, `${made} tokens were made for a client that reads nothing`)
  client.socket.resume()
  const tokens: unknown[] = []
  for (let n = 0; n < TOKENS; n++) {
    tokens.push((await client.nextJson<{ text: string }>()).text.replaceAll('.', ''))
  }
  t.strictSame(tokens, Array.from({ length: TOKENS }, (_none, n) => `${n}`))
  t.strictSame(await client.nextJson(), { event: 'done', cancelled: false })
})

void t.test('the default model echoes the words of the prompt', async (t) => {
  const server = await startPlugin(t, 'stream')
  const client = await connect(t, server.url('/ws/stream'))
  t.strictSame(await client.askJson(ask('hello world')), { event: 'token', text: 'hello' })
  t.strictSame(await client.nextJson(), { event: 'token', text: 'world' })
  t.strictSame(await client.nextJson(), { event: 'done', cancelled: false })
})

void t.test('ends a cancelled response before the next one, if the model rejects', async (t) => {
  const server = await startPlugin(t, 'stream', {
    options: {
      async * answer (prompt: string, signal: AbortSignal) {
        yield prompt
        await once(signal, 'abort')
        await nextTurn()
        signal.throwIfAborted()
      }
    }
  })
  const client = await connect(t, server.url('/ws/stream'))
  t.strictSame(await client.askJson(ask('one')), { event: 'token', text: 'one' })
  t.strictSame(await client.askJson(ask('two')), { event: 'done', cancelled: true })
  t.strictSame(await client.nextJson(), { event: 'token', text: 'two' })
})
