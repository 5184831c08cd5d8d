import t from 'tap'
import { pingFrame, topic, typed } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { exactTest as test } from '../helpers/frozen-clock.ts'
import { startManual } from '../helpers/manual-link.ts'
import { outcomeOf, serve } from '../helpers/procedures/libraries.ts'
import { procedure } from '../helpers/procedures/server.ts'
import { text, wire } from '../helpers/raw.ts'
import { startRoute, startUntyped } from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'

const UNSENDABLE = { code: 'FST_WEBSOCK_UNSENDABLE' }

test('ref.close accepts only valid codes, and a reason of up to 123 bytes', async (t) => {
  const { client, ws } = await startManual(t)
  const reason = '€'.repeat(41)
  for (const code of [999, 1004, 1006, 1015, 2999, 3000.5, 5000]) {
    t.throws(() => ws.ref.close(code), UNSENDABLE, `code ${code}`)
  }
  t.throws(() => ws.ref.close(1000, `${reason}x`), UNSENDABLE)
  ws.ref.close(1014, reason)
  await turns()
  t.strictSame(wire(client), [`close 1014 ${reason}`])
})

for (const owner of ['ws', 'ref']) {
  test(`${owner}.close sends 1000 by default`, async (t) => {
    const { client, ws } = await startManual(t)
    const target = owner === 'ws' ? ws : ws.ref
    target.close()
    await turns()
    t.strictSame(wire(client), ['close 1000'])
  })
}

test('a ping has at most 125 bytes', async (t) => {
  const { client, ws } = await startManual(t)
  const data = `${'é'.repeat(62)}x`
  ws.send(pingFrame(data))
  ws.send(pingFrame(`${data}x`))
  await turns()
  t.strictSame(wire(client), [`ping ${data}`, 'close 1011'])
})

test('closeAt rejects a time in seconds of any year from 2002 to 5000', async (t) => {
  const { ws } = await startManual(t)
  for (const year of [2002, 5000]) {
    t.throws(() => ws.closeAt(Date.UTC(year, 0) / 1000), { code: 'FST_WEBSOCK_INVALID_TIME' })
  }
})

test('a state of null replaces the state', async (t) => {
  const { client } = await startManual(t, {}, {
    init: (_args, ws) => ws.ok('ada'),
    handleIn: (_message, user, ws) => ws.push(String(user), null)
  })
  await client.send(text('log out'), text('log out'))
  t.strictSame(wire(client), ['text ada', 'text null'])
})

test('ws.publish excludes its own connection', async (t) => {
  const { app, client, ws } = await startManual(t, {}, {
    handleInfo: (info, _state, ws) => ws.push(String(info))
  })
  ws.subscribe('room')
  ws.publish('room', 'own')
  app.websock.publish('room', 'other')
  await turns()
  t.strictSame(wire(client), ['text other'])
})

test('the methods of ws cannot be replaced', async (t) => {
  const { ws } = await startManual(t)
  for (const name of ['send', 'append', 'postAt']) {
    t.throws(() => Object.assign(ws, { [name]: () => {} }), TypeError, name)
  }
})

// JavaScript programs may pass null for options that they do not have.

const schema = { websocket: { send: typed() } }

void t.test('`follow`, and `broadcast` on a kept topic, accept null as options', async (t) => {
  const news = topic('news', { keep: { ms: 60_000, messages: 10 } })
  const { app, url } = await startUntyped(t, {
    schema,
    websocketHandler: {
      async init (_args, ws) {
        await ws.follow(news, undefined, null)
        return ws.push('following')
      }
    }
  })
  const client = await connect(t, url('/'))
  t.equal(await client.nextJson(), 'following')
  await app.websock.broadcast(news, { text: 'hello' }, null as never)
  t.hasStrict(await client.nextJson(), { text: 'hello' })
})

void t.test('`ask` accepts null as options', async (t) => {
  const { url } = await startUntyped(t, {
    schema, websocketHandler: { init: async (_args, ws) => ws.push((await ws.ask({}, null)).name) }
  })
  const client = await connect(t, url('/'))
  const { ref } = await client.nextJson<{ ref: string }>()
  t.equal(await client.askJson({ ref, name: 'ann' }), 'ann')
})

void t.test('`call.error` accepts null as options', async (t) => {
  const { api } = await serve(t, 'typebox', {
    buy: procedure.mutation({
      errors: { SOLD_OUT: typed() },
      handler (_input, call) { throw call.error('SOLD_OUT', 1, null) }
    })
  })
  t.match(await outcomeOf(api.buy()), { statusCode: 400, code: 'SOLD_OUT', data: 1 })
})

// A route that passes on the frames and close codes that the `ws` package gives it.

for (const code of [1005, 1006]) {
  void t.test(`ws.close(${code}) on a closed connection logs nothing`, async (t) => {
    const reasons: unknown[] = []
    const server = await startRoute(t, {
      init (_args, ws) { ws.signal.addEventListener('abort', () => ws.close(code)) },
      terminate (reason, _state, ws) {
        ws.close(code)
        reasons.push(reason)
      }
    })
    const client = await connect(t, server.url('/'))
    client.close(4001, 'bye')
    t.strictSame(await client.closed, { code: 4001, reason: 'bye' })
    await until(() => reasons.length > 0)
    t.strictSame(reasons, [{ type: 'remote', code: 4001, reason: 'bye' }])
    t.strictSame(server.logs, [])
  })
}

void t.test('ws.close(1005) on an open connection is a logged failure', async (t) => {
  const server = await startRoute(t, { init (_args, ws) { ws.close(1005) } })
  const client = await connect(t, server.url('/'))
  t.equal((await client.closed).code, 1011)
  t.strictSame(server.logs.map(({ callback }) => callback), ['ws.close'])
})

for (const [opcode, data, remedy] of [
  ['text', Buffer.from('hello'), /text frame must be a string.*`data\.toString\(\)`/],
  ['binary', new ArrayBuffer(4), /binary frame must be a Uint8Array.*`Buffer\.from\(data\)`/]
] as const) {
  void t.test(`the error for a ${opcode} frame with other data names the remedy`, async (t) => {
    const server = await startRoute(t, { init (_args, ws) { ws.send({ opcode, data } as never) } })
    const client = await connect(t, server.url('/'))
    t.equal((await client.closed).code, 1011)
    t.equal(server.logs.length, 1)
    t.match(server.logs[0]?.err, { code: 'FST_WEBSOCK_UNSENDABLE', message: remedy })
  })
}
