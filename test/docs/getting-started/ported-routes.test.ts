// Runs "What changes in a ported route" on the migration page: each literal port, and its remedy.
import { once } from 'node:events'
import t, { type Test } from 'tap'
import type { WebsocketOptions } from '../../../src/index.ts'
import { connect, refused, type Client } from '../../helpers/client.ts'
import { test } from '../../helpers/frozen-clock.ts'
import {
  echo, startRoute, startServer, startUntyped, type UntypedRoute
} from '../../helpers/server.ts'
import { pass } from '../../helpers/shutdown.ts'
import { gate, turns, until } from '../../helpers/until.ts'

const SNAPSHOT = Array.from({ length: 30 }, () => Buffer.alloc(1024 * 1024))

type Handler = UntypedRoute['websocketHandler']
type Options = WebsocketOptions & { readonly schemas?: object }

async function start (t: Test, handler: Handler, { schemas = {}, ...options }: Options = {}) {
  const route = { schema: { websocket: schemas }, websocketOptions: options }
  const server = await startUntyped(t, { ...route, websocketHandler: handler })
  return { ...server, client: await connect(t, server.url('/')) }
}

/** Runs `send` in `init`, and closes. Returns the messages, followed by the close code. */
async function sentBy (t: Test, send: (ws: any) => unknown, options?: Options) {
  const { client } = await start(t, {
    async init (_args, ws) {
      await send(ws)
      ws.close()
    }
  }, options)
  return await outcomeOf(client)
}

async function outcomeOf (client: Client): Promise<unknown[]> {
  const { code } = await client.closed
  return [...client.received, code]
}

void t.test('a raw message is an object, whose text is a string', async (t) => {
  const { client } = await start(t, {
    handleIn: (message, _state, ws) => ws.push([message.toString(), typeof message.data])
  })
  t.strictSame([await client.ask('a'), await client.next()], ['[object Object]', 'string'])
})

void t.test('a sender overflows the send buffer, unless it waits or has room', async (t) => {
  const sendAll = async (ws: any) => {
    for (const part of SNAPSHOT) ws.send(await Promise.resolve(part))
  }
  const sendPaced = async (ws: any) => {
    for (const part of SNAPSHOT) {
      ws.send(part)
      await ws.drained()
    }
  }
  t.equal((await sentBy(t, sendAll)).at(-1), 1013)
  t.equal((await sentBy(t, sendPaced)).length, SNAPSHOT.length + 1)
  t.equal((await sentBy(t, sendAll, { maxBufferedBytes: 2 ** 25 })).length, SNAPSHOT.length + 1)
})

void t.test('a snapshot in one ws.push may exceed the send buffer', async (t) => {
  const { client } = await start(t, { ...echo, init: (_args, ws) => ws.push(SNAPSHOT) } as Handler)
  await until(() => client.received.length === SNAPSHOT.length)
  t.equal(client.socket.readyState, 1)
})

void t.test('a callback that returns the result of ws.send closes with 1011', async (t) => {
  const literal = await start(t, { handleIn: ({ data }, _state, ws) => ws.send(data) })
  literal.client.send('a')
  t.strictSame(await outcomeOf(literal.client), ['a', 1011])
  const { client } = await start(t, { handleIn ({ data }, _state, ws) { ws.send(data) } })
  t.strictSame([await client.ask('a'), await client.ask('b')], ['a', 'b'])
})

test('an endless setup closes with 1011 after 10 s, unless it is a task', async (t, clock) => {
  const loop = (signal: AbortSignal) => once(signal, 'abort')
  const literal = await start(t, { init: (_args, ws) => loop(ws.signal).then(() => {}) })
  const { client } = await start(t, { ...echo, init (_args, ws) { ws.run(loop) } } as Handler)
  await clock.advance(9900)
  await pass(clock, 200)
  t.strictSame(await outcomeOf(literal.client), [1011])
  t.equal(await client.ask('a'), 'a')
})

void t.test('an early return accepts the client, and ws.stop rejects it', async (t) => {
  const literal = await start(t, { ...echo, init () {} } as Handler)
  t.equal(await literal.client.ask('a'), 'a')
  const { client } =
    await start(t, { ...echo, init: (_args, ws) => ws.stop('normal', [4401, 'no']) } as Handler)
  client.send('a')
  t.strictSame(await outcomeOf(client), [4401])
})

void t.test('readyState and bufferedAmount are undefined, and have replacements', async (t) => {
  const seen: unknown[] = []
  await sentBy(t, (ws) => {
    seen.push(ws.readyState, ws.bufferedAmount, ws.signal.aborted, typeof ws.bufferedBytes)
    ws.close()
    seen.push(ws.send('late'), ws.signal.aborted)
  })
  t.strictSame(seen, [undefined, undefined, false, 'number', false, true])
})

void t.test('send ignores its options and its callback', async (t) => {
  const sent = await sentBy(t, (ws) => {
    ws.send(Buffer.from('a'), { binary: false }, () => t.fail('the callback has run'))
    ws.send(Buffer.from('b').toString(), { fin: false })
  })
  t.strictSame(sent, [Buffer.from('a'), 'b', 1000])
})

void t.test('other binary types and numbers must be converted', async (t) => {
  const samples = new Int16Array([257])
  for (const message of [samples.buffer, samples, new Blob(['a']), 1]) {
    t.strictSame(await sentBy(t, (ws) => ws.send(message)), [1011])
  }
  const bytes = new Uint8Array(samples.buffer, samples.byteOffset, samples.byteLength)
  t.strictSame(await sentBy(t, (ws) => ws.send(bytes)), [Buffer.from([1, 1]), 1000])
})

// test/example/recipes/relay.test.ts has the remedy.
void t.test('a forwarded close turns into 1011', async (t) => {
  for (const detail of [[1000, Buffer.alloc(0)], [1005], [1006], [4000, 'x'.repeat(124)]]) {
    t.strictSame(await sentBy(t, (ws) => ws.close(...detail)), [1011])
  }
})

test('terminate waits 5 s for a callback, but a task is aborted immediately', async (t, clock) => {
  const events: string[] = []
  const { client } = await start(t, {
    init (_args, ws) {
      ws.run((signal: AbortSignal) => once(signal, 'abort').then(() => events.push('aborted')))
    },
    handleIn: () => new Promise(() => {}),
    terminate () { events.push('terminate') }
  })
  client.send('work')
  client.close(1000)
  await client.closed
  await until(() => events.length > 0)
  await pass(clock, 4900)
  t.strictSame(events, ['aborted'])
  await pass(clock, 300)
  t.strictSame(events, ['aborted', 'terminate'])
})

for (const [checksSignal, outcome] of [[false, ['error', 1012]], [true, [1012]]] as const) {
  test(`at a shutdown, a task's catch gives the client ${outcome.join(', ')}`, async (t, clock) => {
    const { app, client } = await start(t, {
      init (_args, ws) {
        ws.run(async (signal: AbortSignal) => {
          try {
            await once(new EventTarget(), 'never', { signal })
          } catch {
            if (checksSignal) signal.throwIfAborted()
            ws.send('error')
          }
        })
      }
    })
    void app.websock.drain()
    await pass(clock, 1100)
    t.strictSame(await outcomeOf(client), outcome)
  })
}

void t.test('terminate has no code or state after a rejection in init', async (t) => {
  const seen: unknown[] = []
  const terminate = ({ type, code }: any, state: unknown) => { seen.push([type, code, state]) }
  await outcomeOf((await start(t, { init () { throw new Error('failed') }, terminate })).client)
  await outcomeOf((await start(t, { init (_args, ws) { ws.close(4401) }, terminate })).client)
  await until(() => seen.length > 0)
  t.strictSame(seen, [['normal', undefined, undefined]])
})

for (const ending of ['shutdown', 'disconnect']) {
  test(`a slow write costs no queued message at a ${ending}`, async (t, clock) => {
    const written = gate()
    const saved: string[] = []
    const { app, client } = await start(t, {
      async handleIn ({ data }) {
        await written.opened
        saved.push(data)
      }
    })
    client.send('a')
    client.send('b')
    await until(() => app.websock.stats().routes['/']?.messagesReceived === 2)
    if (ending === 'shutdown') {
      void app.websock.drain()
    } else {
      client.close(1000)
      await client.closed
    }
    await pass(clock, 20_000)
    written.open()
    await client.closed
    await turns()
    t.strictSame(saved, ['a', 'b'])
  })
}

void t.test('a receive schema rejects mismatches and binary frames', async (t) => {
  const schemas = { receive: { type: 'object' } }
  const handleIn = (_message: unknown, _state: unknown, ws: any) => ws.push('valid')
  const handleInvalid = (_problem: unknown, _state: unknown, ws: any) => ws.push('invalid')
  const binary = Buffer.from('{}')
  for (const [message, code] of [['1', 1008], ['{', 1007], [binary, 1007]] as const) {
    const literal = await start(t, { handleIn }, { schemas })
    literal.client.send(message)
    t.strictSame(await outcomeOf(literal.client), [code])
  }
  const codec = {
    decode: (data: string | Uint8Array) => JSON.parse(Buffer.from(data).toString()),
    encode: JSON.stringify
  }
  const { client } = await start(t, { handleIn, handleInvalid }, { schemas, codec })
  const answers = [await client.ask('1'), await client.ask('{'), await client.ask(binary)]
  t.strictSame(answers, ['invalid', 'invalid', 'valid'])
})

void t.test('a send schema changes fields, splits arrays and rejects bytes', async (t) => {
  const send = (schema: object, message: unknown, options?: Options) =>
    sentBy(t, (ws) => ws.send(message), { ...options, schemas: { send: schema } })
  const properties = { n: { type: 'integer' }, mode: { type: 'string', default: 'fast' } }
  t.strictSame(
    await send({ type: 'object', properties }, { n: 1.5, x: 2 }), ['{"n":1,"mode":"fast"}', 1000]
  )
  t.strictSame(await send({}, [1, 2]), ['1', '2', 1000])
  t.strictSame(await send({}, [[1, 2]]), ['[1,2]', 1000])
  const bytes = new Uint8Array([1])
  t.strictSame(await send({}, bytes), [1011])
  const codec = { encode: (message: any) => message, decode: (data: unknown) => data }
  t.strictSame(await send({}, bytes, { codec }), [Buffer.from(bytes), 1000])
})

void t.test('a client that offers a subprotocol needs it in subprotocols', async (t) => {
  const literal = await start(t, echo as Handler)
  await t.rejects(connect(t, literal.url('/'), { protocols: ['v1'] }), /no subprotocol/)
  const { url } = await start(t, echo as Handler, { subprotocols: ['v1'] })
  t.equal((await connect(t, url('/'), { protocols: ['v1'] })).socket.protocol, 'v1')
})

void t.test('an onSend hook that parses payloads must skip the 101', async (t) => {
  const startWithHook = (skips101: boolean) => startServer(t, (app) => {
    app.addHook('onSend', async (_request, reply, payload) => {
      if (skips101 && reply.statusCode === 101) return payload
      return JSON.stringify({ data: JSON.parse(payload as string) })
    })
    app.get('/', { websocketHandler: echo })
    app.get('/unported', { websocket: true }, (socket) => socket.send('open'))
  })
  const literal = await startWithHook(false)
  t.equal(await (await connect(t, literal.url('/unported'))).next(), 'open')
  t.equal((await refused(literal.url('/'))).status, 500)
  const { url } = await startWithHook(true)
  t.equal(await (await connect(t, url('/'))).ask('a'), 'a')
})

// Runs the advice of the migration page on a close listener that deletes a user's entry.

void t.test('comparing ws.id keeps an entry when terminate follows the next init', async (t) => {
  const entries = new Map<string, string>()
  const callbacks: string[] = []
  const work = gate()
  const { app, url } = await startRoute(t, {
    init (_args, ws) {
      callbacks.push('init')
      entries.set('ann', ws.id)
      ws.run(() => work.opened)
      return ws.push(ws.id)
    },
    terminate (_reason, _state, ws) {
      callbacks.push('terminate')
      if (entries.get('ann') === ws.id) entries.delete('ann')
    }
  }, { terminateTimeoutMs: 60_000 })

  const oldPage = await connect(t, url('/'))
  oldPage.close()
  await oldPage.closed
  const newPage = await connect(t, url('/'))
  const newId = await newPage.next()
  work.open()
  await until(() => callbacks.includes('terminate'))
  t.strictSame(callbacks, ['init', 'init', 'terminate'])
  t.equal(entries.get('ann'), newId)

  await app.close()
  t.equal(entries.size, 0)
})
