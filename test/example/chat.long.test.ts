import t from 'tap'
import { startNats } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { connect, type Client } from '../helpers/client.ts'
import { openClient } from '../helpers/client/open-client.ts'
import { startExample } from '../helpers/example.ts'
import { createNetwork, startPlugin } from '../helpers/example/plugins.ts'
import { test } from '../helpers/frozen-clock.ts'
import { until } from '../helpers/until.ts'

const LEAVE_DELAY_MS = 3000

const say = (text: string) => ({ event: 'say', text, ref: text })

/** Reads messages up to the first one that has these fields. */
async function skipTo (client: Client, fields: object): Promise<void> {
  while (true) {
    const message = await client.nextJson<Record<string, unknown>>()
    if (Object.entries(fields).every(([key, value]) => message[key] === value)) return
  }
}

test('does not report a user as having left and joined at each reconnect', async (t, clock) => {
  const { app, url } = await startPlugin(t, 'chat/chat')
  const bob = await connect(t, url('/ws/chat/lobby?nick=bob'))
  for (let connection = 0; connection < 3; connection++) {
    const ann = await connect(t, url('/ws/chat/lobby?nick=ann'))
    await ann.next()
    ann.socket.terminate()
    await until(() => app.websock.presence('chat lobby').length === 1)
    await clock.advance(LEAVE_DELAY_MS / 2)
  }

  await clock.advance(LEAVE_DELAY_MS)
  await skipTo(bob, { event: 'left' })
  const aboutAnn = bob.received.map((text) => JSON.parse(String(text)))
    .filter(({ nick }) => nick === 'ann')
  t.strictSame(aboutAnn.map(({ event }) => event), ['joined', 'left'])
})

for (const hasHistory of [true, false]) {
  const engine = hasHistory ? 'with history' : 'without history'

  void t.test(`acknowledges a message only after a broker outage, ${engine}`, async (t) => {
    const network = createNetwork(hasHistory)
    const startNode = () => startPlugin(t, 'chat/chat', {
      websock: { engine: network.createEngine() }
    })
    const [one, two] = [await startNode(), await startNode()]
    const bob = await connect(t, two.url('/ws/chat/lobby?nick=bob'))
    const ann = openClient(t, one.url('/ws/chat/lobby?nick=ann'))
    await ann.request(say('one'))

    network.goDown()
    const codes: number[] = []
    ann.subscribe((state) => { if (state.status === 'waiting') codes.push(state.code) })
    let isAcknowledged = false
    const sending = ann.request(say('two'), { retry: true }).then(() => { isAcknowledged = true })
    await until(() => codes.length > 0 || isAcknowledged)
    t.strictSame([codes[0], isAcknowledged], [1013, false])

    network.goUp()
    await sending
    await ann.request(say('three'), { retry: true })
    await skipTo(bob, { text: 'three' })
    const copies = bob.received.filter((text) => String(text).includes('"text":"two"')).length
    // Without history, Bob's node misses the message if it resubscribes after Ann's has sent it.
    t.ok(hasHistory ? copies === 1 : copies <= 1, `${copies} copies`)
  })
}

void t.test('the chat and the LLM response of the example server work on NATS', {
  skip: skipWithout('nats-server')
}, async (t) => {
  const nats = await startNats(t)
  const server = await startExample(t, 0, { NATS_URL: `nats://127.0.0.1:${nats.port}` })

  const reader = await connect(t, server.ws('/ws/answers/0123456789abcdef'))
  t.match(await reader.askJson({ event: 'ask', prompt: 'hi' }), { event: 'text', from: 0 })

  const ann = await connect(t, server.ws('/ws/chat/lobby?nick=ann'))
  ann.send(say('one'))
  await skipTo(ann, { event: undefined, ref: 'one' })

  await nats.kill()
  await until(async () => {
    const metrics = await (await fetch(server.http('/metrics'))).text()
    return /^websocket_engine_connected\S* 0$/m.test(metrics)
  })
  ann.send(say('two'))
  await until(() => ann.socket.readyState === ann.socket.CLOSED)
  t.equal((await ann.closed).code, 1013)
  t.notOk(ann.received.some((text) => String(text).includes('"two"')), 'it is not acknowledged')
})
