import { once } from 'node:events'
import type { Test } from 'tap'
import { refused, type Client } from '../../helpers/client.ts'
import { buildPluginApp } from '../../helpers/example/plugins.ts'
import { pass } from '../../helpers/shutdown.ts'
import { testOnBothSockets as test, type Listen } from '../../helpers/sockets.ts'
import {
  connectAsAnn, FLOOD_BYTES, isAuthorized, untilStalled
} from '../../helpers/stalled-client.ts'
import { turns, until } from '../../helpers/until.ts'

const LARGE_TOKEN = 'x'.repeat(256 * 1024)
const FLOOD_TOKENS = FLOOD_BYTES / LARGE_TOKEN.length
const CANCEL = { type: 'cancel' }
const CANCELLED = { type: 'cancelled' }

/** What the model does after its first token, by prompt. */
const MODELS: Record<string, (signal: AbortSignal) => AsyncIterable<string>> = {
  async * ends () {},
  async * fails () { throw new Error('overloaded') },
  async * floods () { for (let n = 0; n < FLOOD_TOKENS; n++) yield LARGE_TOKEN },
  async * 'throws at the abort' (signal) {
    await once(signal, 'abort')
    throw new Error('aborted')
  },
  async * 'ends at the abort' (signal) { await once(signal, 'abort') },
  async * 'yields after the abort' (signal) {
    await once(signal, 'abort')
    yield 'late'
  }
}
const HANGING = Object.keys(MODELS).filter((name) => name.includes('abort'))

/** Sends a prompt with the id 1, and waits for its first token. */
async function start (t: Test, listen: Listen, text: string) {
  const model = { running: 0 }
  async function * generate (prompt: string, signal: AbortSignal) {
    model.running++
    try {
      yield 'first'
      yield * MODELS[prompt]!(signal)
    } finally {
      model.running--
    }
  }
  const { app, logs } =
    await buildPluginApp(t, 'recipes/cancellable-task', { options: { isAuthorized, generate } })
  const server = await listen(app)
  const client = await connectAsAnn(t, server.url('/ws/agent'))
  client.send({ type: 'prompt', id: 1, text })
  if (text === 'floods') {
    client.socket.pause()
    await untilStalled(app, () => model.running === 1)
  } else {
    t.strictSame(await client.nextJson(), { type: 'token', id: 1, text: 'first' })
  }
  return { ...server, logs, client, model }
}

const typesOf = ({ received }: Client) => received.map((text) => JSON.parse(String(text)).type)

/** Checks that a new prompt gets the next two messages. */
async function assertAnswers (t: Test, client: Client): Promise<void> {
  const prompt = { type: 'prompt', id: 2, text: 'ends' }
  t.strictSame(await client.askJson(prompt), { type: 'token', id: 2, text: 'first' })
  t.strictSame(await client.nextJson(), { type: 'done', id: 2 })
}

test('rejects a stranger', async (t, listen) => {
  const { url } = await start(t, listen, 'ends')
  t.equal((await refused(url('/ws/agent'))).status, 401)
})

test('a failure is logged and reported, and the connection stays open', async (t, listen) => {
  const { client, logs } = await start(t, listen, 'fails')
  t.strictSame(await client.nextJson(), { type: 'failed', id: 1 })
  t.strictSame(logs.map(({ err }) => err?.message), ['overloaded'])
  await assertAnswers(t, client)
})

for (const name of HANGING) {
  test(`nothing follows the cancellation of a model that ${name}`, async (t, listen) => {
    const { client, model, logs } = await start(t, listen, name)
    t.strictSame(await client.askJson(CANCEL), CANCELLED)
    await until(() => model.running === 0)
    await assertAnswers(t, client)
    t.strictSame(logs, [])
  })

  test(`app.close() sends only 1012 for a model that ${name}`, async (t, listen, clock) => {
    const { app, client, model, logs } = await start(t, listen, name)
    const closed = app.close()
    await pass(clock, 1100)
    t.equal((await client.closed).code, 1012)
    await clock.runUntilSettled(closed)
    t.strictSame([typesOf(client), model.running, logs], [['token'], 0, []])
  })
}

test('a new prompt cancels the running one', async (t, listen) => {
  const { client, model } = await start(t, listen, 'yields after the abort')
  await assertAnswers(t, client)
  await until(() => model.running === 0)
})

test('a client that stalls gets the whole response', async (t, listen) => {
  const { client } = await start(t, listen, 'floods')
  client.socket.resume()
  await until(() => client.received.length === FLOOD_TOKENS + 2)
  t.equal(typesOf(client).at(-1), 'done')
})

test('a client that stalls can cancel', async (t, listen) => {
  const { app, client, model } = await start(t, listen, 'floods')
  client.send(CANCEL)
  await until(() => app.websock.stats().routes['/ws/agent']?.messagesReceived === 2)
  await turns()
  client.socket.resume()
  await until(() => model.running === 0)
  client.close(1000)
  t.equal((await client.closed).code, 1000)
  t.equal(typesOf(client).at(-1), 'cancelled')
  t.ok(client.received.length < FLOOD_TOKENS)
})

for (const name of ['floods', 'throws at the abort']) {
  test(`a disconnect stops a model that ${name}`, async (t, listen) => {
    const { client, model, logs } = await start(t, listen, name)
    client.socket.terminate()
    await until(() => model.running === 0)
    await turns()
    t.strictSame(logs, [])
  })
}
