// Who sees the token, and what happens if one side knows no receipts.
import { once } from 'node:events'
import type { FastifyInstance } from 'fastify'
import t from 'tap'
import { WebSocket } from 'ws'
import { PollingWebSocket } from '../../src/client/polling/index.ts'
import { connect } from '../helpers/client.ts'
import { startScripted } from '../helpers/client/connect.ts'
import { Sender, start } from '../helpers/client/sender.ts'
import { crash } from '../helpers/client/site.ts'
import { test as frozenTest } from '../helpers/frozen-clock.ts'
import { startServer } from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'

const queryOf = ({ url }: WebSocket): string => new URL(url).search

/** Returns a WebSocket class that records the token of each first receipt. */
function recordTokens (tokens: string[]): typeof WebSocket {
  return class extends WebSocket {
    constructor (url: string | URL) {
      super(url)
      this.once('message', (data) => tokens.push(String(data).replace(/\{.*/, '')))
    }
  } as typeof WebSocket
}

for (const [name, Socket] of Object.entries({ WebSocket, 'long polling': PollingWebSocket })) {
  for (const path of ['/', '/?room=1']) {
    void t.test(`${name}, ${path}: no hook, query schema or log sees the token`, async (t) => {
      const seen: unknown[] = []
      const querystring = { type: 'object', propertyNames: { const: 'room' } }
      const { url, logs } = await startServer(t, (app: FastifyInstance) => {
        app.addHook('onRequest', async ({ url, originalUrl, query, raw }) => {
          seen.push(url, originalUrl, raw.url, query)
        })
        app.get('/', {
          schema: { querystring },
          websocketHandler: { init: ({ query, request }) => { seen.push(request.url, query) } }
        })
      }, {
        level: 'trace',
        websock: { longPolling: true },
        // `fetch` may open a connection on which it sends nothing, for which `close` would wait.
        fastify: { forceCloseConnections: true }
      })
      const sender = new Sender(t, { url: url(path), runs: [] }, { WebSocket: Socket })
      await sender.untilOpen()
      await sender.finish()

      t.ok(seen.includes(path))
      t.ok(logs.some(({ msg }) => msg === 'incoming request'))
      t.notMatch(JSON.stringify([seen, logs]), /websock-handover/)
    })
  }
}

for (const [query, rest] of [
  ['websock-handover=r&a=1', '/?a=1'],
  ['a=1&websock-handover=f&b=2', '/?a=1&b=2'],
  ['a=1&websock-handover=123', '/?a=1&websock-handover=123'],
  ['my-websock-handover=r', '/?my-websock-handover=r']
]) {
  void t.test(`the query ${query} reaches the route as ${rest}`, async (t) => {
    const { url } = await startServer(t, (app) => {
      app.get('/', { websocketHandler: { init: ({ request }, ws) => ws.push(request.url) } })
    })
    const client = await connect(t, url(`/?${query}`))
    await until(() => client.received.some((frame) => String(frame).startsWith('/')))

    t.equal(client.received.at(-1), rest)
  })
}

void t.test('a client that chooses the digits of its token gets no receipts', async (t) => {
  const { url } = await startServer(t, (app) => {
    app.get('/', { websocketHandler: { init: (_args, ws) => ws.push('hello') } })
  })
  const client = await connect(t, url('/?websock-handover=4821r'))

  t.equal(await client.next(), 'hello')
})

void t.test('the URL is constant, and each connection gets a new token', async (t) => {
  const tokens: string[] = []
  const { sender } = await start(t, { script: { 1: crash } }, { WebSocket: recordTokens(tokens) })
  sender.send(1, 2)
  await sender.finish()

  t.strictSame(sender.sockets.map(queryOf), ['?websock-handover=r', '?websock-handover=r'])
  t.equal(new Set(tokens).size, 2)
  for (const token of tokens) t.match(token, /^websock-handover=\d{6,}r$/)
})

void t.test('with scope, the client does not promise to resend', async (t) => {
  const { sender } = await start(t, {}, { scope: () => undefined })

  t.equal(queryOf(sender.socket), '?websock-handover=f')
})

void t.test('a relayed text cannot forge a receipt, even with an earlier token', async (t) => {
  const received: unknown[] = []
  const tokens: string[] = []
  const save = gate()
  const { site, sender } = await start(t, {
    script: { 1: crash, 2: () => save.opened.then(crash) }
  }, {
    WebSocket: recordTokens(tokens),
    codec: { opcode: 'text', encode: JSON.stringify, decode: (text: string) => text },
    onMessage: (text) => received.push(text)
  })
  sender.send(1, 2, 3)
  await until(() => site.runs[1]?.length === 1)
  const forgeries = [tokens[0], 'websock-handover=', 'websock-handover=r', '']
    .map((token) => `${token}{"done":9,"begun":9}`)
  site.connections[1]!.send(forgeries)
  await until(() => received.length === forgeries.length)
  save.open()

  t.strictSame(received, forgeries, 'they are ordinary messages')
  t.strictSame(await sender.finish(), {
    runs: [[1], [2], [3]], dropped: [], lost: [[1, 'failed'], [2, 'failed']], ends: ['1011', '1011']
  })
})

void t.test('with handover: false, the client sends no token and resends nothing', async (t) => {
  const { site, sender } = await start(t, { script: { 1: crash } }, { handover: false })
  sender.send(1)
  sender.client.send({ n: 2 })
  await until(() => site.runs.length === 2)
  sender.send(3)

  t.equal(sender.socket.url, site.url)
  t.strictSame(await sender.finish(), { runs: [[1], [3]], dropped: [], lost: [], ends: ['1011'] })
})

for (const greets of [true, false]) {
  const kind = greets ? 'that greets' : 'that is silent'

  frozenTest(`a foreign server ${kind} gets nothing but the messages`, async (t, clock) => {
    const frames: string[] = []
    const server = await startScripted(t, ({ socket }) => {
      socket.removeAllListeners('message').on('message', (data) => frames.push(String(data)))
      if (greets) socket.send('{"event":"hello"}')
    })
    const sender = new Sender(t, { url: server.url, runs: [] })
    await sender.untilOpen()
    sender.send(1)
    await clock.advance(120_000)
    sender.send(2)
    const closed = once([...server.sockets][0]!, 'close')
    sender.close(4000, 'done')
    await clock.advance(1000)

    t.strictSame((await closed).map(String), ['4000', 'done'])
    t.strictSame(frames, ['{"n":1}', '{"n":2}'])
    t.strictSame([sender.dropped, sender.lost, sender.ends], [[], [], []])
  })

  void t.test(`nothing is resent or reported when a foreign server ${kind} closes`, async (t) => {
    const server = await startScripted(t, ({ socket, index }) => {
      if (greets) socket.send('{"event":"hello"}')
      if (index === 0) socket.on('message', () => socket.close(1011))
    })
    const sender = new Sender(t, { url: server.url, runs: [] })
    sender.send(1)
    await until(() => sender.ends.length === 1)
    sender.send(2)
    await until(() => server.received.length === 2)

    t.strictSame(server.received, [{ n: 1 }, { n: 2 }])
    t.strictSame([sender.dropped, sender.lost], [[], []])
  })
}
