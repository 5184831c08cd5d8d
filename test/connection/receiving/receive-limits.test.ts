import { typed } from '../../../src/index.ts'
import { TEXT_PING } from '../../../src/wire/text-ping.ts'
import { exactTest as test } from '../../helpers/frozen-clock.ts'
import { connectManually, startManual } from '../../helpers/manual-link.ts'
import { binary, frame, text, wire } from '../../helpers/raw.ts'
import { startServer, startUntyped } from '../../helpers/server.ts'
import { gate, turns } from '../../helpers/until.ts'

const TEN_BYTES = 'é'.repeat(5)
const IGNORE = { handleIn () {} }

const messages = (count: number): Buffer[] => Array(count).fill(text(TEN_BYTES))

for (const rateLimit of [{ messages: 10 }, { bytes: 100 }]) {
  const name = `rateLimit.${Object.keys(rateLimit)}`

  test(`${name} accepts what a client may have sent during a stall`, async (t, clock) => {
    const { client } = await startManual(t, { rateLimit }, IGNORE)
    await clock.stall(10_000)
    await client.send(...messages(100))
    t.equal(client.closeCode, undefined)
    await client.send(...messages(11))
    t.equal(client.closeCode, 1008)
  })

  test(`${name} saves up nothing from silence or an earlier stall`, async (t, clock) => {
    const { client } = await startManual(t, { rateLimit }, IGNORE)
    await clock.stall(2_000)
    await clock.advance(3_000)
    await client.send(...messages(10))
    t.equal(client.closeCode, undefined)
    await client.send(...messages(1))
    t.equal(client.closeCode, 1008)
  })

  test(`${name} with over: 'wait' pauses for all of the last read`, async (t, clock) => {
    const options = { rateLimit: { ...rateLimit, intervalMs: 4_000, over: 'wait' } } as const
    const { client } = await startManual(t, options, IGNORE)
    await client.send(...messages(20))
    t.equal(await clock.runUntil(() => !client.isPausedByServer), 4_000)
  })
}

test('neither ws.resume nor an emptied mailbox ends a pause of the rate limit', async (t) => {
  const started = gate()
  const options = { rateLimit: { messages: 1, over: 'wait' }, maxMailboxLength: 2 } as const
  const { client, ws } = await startManual(t, options, { ...IGNORE, init: () => started.opened })
  await client.send(...messages(3))
  started.open()
  await turns()
  ws.resume()
  t.ok(client.isPausedByServer)
})

test('only the first text ping is exempt from the rate limit', async (t) => {
  const { app } = await startUntyped(t, {
    schema: { websocket: { receive: typed() } },
    websocketOptions: { rateLimit: { messages: 3 } },
    websocketHandler: IGNORE
  })
  const client = await connectManually(t, app)
  await client.send(...Array(4).fill(text(TEXT_PING)))
  t.equal(client.closeCode, undefined)
  await client.send(text(TEXT_PING))
  t.equal(client.closeCode, 1008)
})

const BATCHING = {
  schema: { websocket: { receive: typed() } },
  codec: { opcode: 'text', decodeAll: (data: string) => [...data], encode: String } as const
}

for (const [kind, sent, batching] of [
  ['text', text(TEN_BYTES)],
  ['binary data', binary(Buffer.from(TEN_BYTES))],
  ['pings', frame(9, TEN_BYTES)],
  ['batches', text(TEN_BYTES), BATCHING]
] as const) {
  test(`reading stops at maxMailboxBytes of ${kind}`, async (t) => {
    const started = gate()
    const { app } = await startUntyped(t, {
      schema: batching?.schema ?? { websocket: {} },
      websocketOptions: { maxMailboxBytes: 30, ...batching && { codec: batching.codec } },
      websocketHandler: { ...IGNORE, init: () => started.opened, handleControl () {} }
    })
    const client = await connectManually(t, app)
    await client.send(sent, sent)
    t.notOk(client.isPausedByServer)
    await client.send(sent)
    t.ok(client.isPausedByServer)
    started.open()
  })
}

for (const [count, closeCode] of [[17_000, undefined], [17_001, 1007]] as const) {
  test(`17,000 × 64 bytes ${closeCode ? 'cannot' : 'can'} hold ${count} messages`, async (t) => {
    const codec = { decodeAll: () => Array(count).fill(0), encode: String }
    const { app } = await startUntyped(t, {
      schema: BATCHING.schema,
      websocketOptions: { maxMessageBytes: 2_000_000, codec },
      websocketHandler: IGNORE
    })
    const client = await connectManually(t, app)
    await client.send(text('x'.repeat(17_000 * 64)))
    t.equal(client.closeCode, closeCode)
  })
}

test('maxMessageBytes of the plugin applies to a `websocket: true` route', async (t) => {
  const { app } = await startServer(t, (app) => {
    app.get('/', { websocket: true }, () => {})
  }, { websock: { maxMessageBytes: 10 } })
  const client = await connectManually(t, app)
  await client.send(text(TEN_BYTES))
  t.equal(client.closeCode, undefined)
  await client.send(text(`${TEN_BYTES}x`))
  t.equal(client.closeCode, 1009)
})

test("with taskOverflow 'wait', a finished task of init adds no slot", async (t) => {
  const done = gate()
  let started = 0
  const { client } = await startManual(t, { maxTasks: 2, taskOverflow: 'wait' }, {
    init (_args, ws) { ws.run(() => {}) },
    handleIn (_message, _state, ws) {
      started++
      ws.run(() => done.opened)
    }
  })
  await client.send(...messages(3))
  t.equal(started, 2)
  done.open()
})

test('maxTasks counts questions apart from tasks', async (t) => {
  const { client, ws } = await startManual(t, { maxTasks: 1 })
  ws.run(() => ws.ask((ref: string) => `first ${ref}`))
  await t.rejects(ws.ask((ref: string) => ref), { code: 'FST_WEBSOCK_LIMIT_REACHED' })
  await turns()
  t.match(wire(client).join(), /^text first \d+$/)
})
