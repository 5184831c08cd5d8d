import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { PassThrough, Readable } from 'node:stream'
import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import { connect } from '../helpers/client.ts'
import {
  connectRaw, exchange, handshake, parseAnswers, text, type RawClient
} from '../helpers/raw.ts'
import { startServer, type Handler, type Teardown } from '../helpers/server.ts'
import { gate, watchProcess } from '../helpers/until.ts'

const HOUR = 3_600_000
const BIG = JSON.stringify({ slow: 'x'.repeat(3 * 1024 * 1024) })
const greet: Handler = { init: (_args, ws) => ws.push('open') }

function start (t: Teardown) {
  return startServer(t, (app) => {
    app.get('/ws', { websocketHandler: greet })
    app.get('/page', ({ headers }) => ({ page: headers['x-n'] ?? '0' }))
    app.post('/post', { bodyLimit: 16 * 1024 * 1024 }, ({ body }) => ({
      got: JSON.stringify(body).length,
      body: JSON.stringify(body).slice(0, 20)
    }))
    app.get('/ip', ({ ip, hostname }) => ({ ip, hostname }))
  }, { websock: { closeTimeoutMs: HOUR, upgradeTimeoutMs: HOUR } })
}

const h2c = (line: string, headers: string[] = [], body: string = ''): Buffer => Buffer.from([
  `${line} HTTP/1.1`,
  'Host: 127.0.0.1',
  'Connection: Upgrade, HTTP2-Settings',
  'Upgrade: h2c',
  'HTTP2-Settings: AAMAAABkAAQ',
  ...headers,
  '',
  body
].join('\r\n'))

const JSON_BODY = 'Content-Type: application/json'
const post = (json: string): Buffer =>
  h2c('POST /post', [JSON_BODY, `Content-Length: ${Buffer.byteLength(json)}`], json)

const waitForResponses = async (client: RawClient, count: number) => {
  await client.until(({ text }) => parseAnswers(text).length === count && text.endsWith('}'))
  return parseAnswers(client.text)
}

void t.test('handles a request that offers another protocol as plain HTTP', async (t) => {
  const server = await start(t)
  const chunked = '5\r\n{"a":\r\n2\r\n1}\r\n0\r\n\r\n'
  const asked = { 'Content-Type': 'application/json', 'Content-Length': '2' }
  const websocket = handshake('/post', asked, 'POST /post HTTP/1.1')
  const big = JSON.stringify({ data: 'x'.repeat(8 * 1024 * 1024) })
  const rows: Array<[bytes: Buffer, status: number, body: string]> = [
    [h2c('GET /page'), 200, '{"page":"0"}'],
    [h2c('GET /ws'), 426, 'FST_WEBSOCK_UPGRADE_REQUIRED'],
    [h2c('GET /none'), 404, 'Not Found'],
    [h2c('GET /%zz'), 400, 'FST_ERR_BAD_URL'],
    [h2c('OPTIONS /page'), 404, 'Not Found'],
    [post('{"hello":"world"}'), 200, '{"got":17,"body":"{\\"hello\\":\\"world\\"}"}'],
    [
      h2c('POST /post', [JSON_BODY, 'Transfer-Encoding: chunked'], chunked),
      200, '{"got":7,"body":"{\\"a\\":1}"}'
    ],
    [post('no!'), 400, 'FST_ERR_CTP_INVALID_JSON_BODY'],
    [Buffer.from(`${websocket}{}`), 200, '{"got":2,"body":"{}"}'],
    [post(big), 200, `{"got":${big.length},`]
  ]
  for (const [bytes, status, body] of rows) {
    const client = (await connectRaw(t, server.port)).write(bytes)
    const [answer] = await waitForResponses(client, 1)
    t.equal(answer?.status, status, bytes.toString('latin1', 0, 400))
    t.ok(answer?.body.includes(body))
    // Fastify closes the connection after a body that it could not read.
    if (body === 'FST_ERR_CTP_INVALID_JSON_BODY') continue
    client.write(h2c('GET /ip'))
    const [, next] = await waitForResponses(client, 2)
    t.equal(next?.body, '{"ip":"127.0.0.1","hostname":"127.0.0.1"}', 'TCP is kept alive')
  }
})

void t.test('supports Expect: 100-continue in an h2c offer', async (t) => {
  const server = await start(t)
  const expecting = (await connectRaw(t, server.port)).write(
    h2c('POST /post', [JSON_BODY, 'Content-Length: 2', 'Expect: 100-continue'])
  )
  await expecting.until(({ text }) => text.startsWith('HTTP/1.1 100 Continue\r\n\r\n'))
  expecting.write('{}')
  t.equal((await waitForResponses(expecting, 2))[1]?.status, 200)
})

void t.test('handles an h2c offer over HTTP/1.0', async (t) => {
  const server = await start(t)
  const request = 'GET /page HTTP/1.0\r\nConnection: upgrade\r\nUpgrade: h2c\r\n\r\n'
  t.match(await exchange(t, server.port, request), { status: 200, body: '{"page":"0"}' })
})

void t.test('an idle connection that offered h2c does not delay app.close()', async (t) => {
  const server = await start(t)
  const client = (await connectRaw(t, server.port)).write(post('{}'))
  await waitForResponses(client, 1)
  await server.app.close()
  await t.resolves(client.ended)
})

void t.test('50 requests and an upgrade share one socket without leaking listeners', async (t) => {
  const server = await start(t)
  const warnings = watchProcess(t, 'warning')
  const opened = once(server.app.server, 'connection') as Promise<[Socket]>
  const client = await connectRaw(t, server.port)
  const [socket] = await opened
  for (let i = 0; i < 50; i++) {
    const plain = `GET /page HTTP/1.1\r\nHost: a\r\nX-N: ${i}\r\n\r\n`
    client.write(i % 2 === 0 ? h2c('GET /page', [`X-N: ${i}`]) : plain)
    t.equal((await waitForResponses(client, i + 1))[i]?.body, `{"page":"${i}"}`)
  }
  client.write(handshake('/ws'))
  await client.until((client) => client.frames().length === 1)
  t.strictSame(warnings, [])
  for (const event of ['data', 'end', 'close', 'error', 'drain', 'timeout']) {
    t.ok(socket.listenerCount(event) < 5, `${socket.listenerCount(event)} for ${event}`)
  }
})

void t.test('handles an h2c offer that a secondary server forwards as plain HTTP', async (t) => {
  const port = await startSecondary(t, (await start(t)).app.server)

  const client = await connectRaw(t, port)
  client.write(Buffer.concat([
    h2c('GET /page', ['X-N: 1']),
    Buffer.from('GET /page HTTP/1.1\r\nHost: a\r\nX-N: 2\r\n\r\n')
  ]))
  const answers = await waitForResponses(client, 2)
  t.strictSame(answers.map(({ body }) => body), ['{"page":"1"}', '{"page":"2"}'])

  for (const json of ['{}', BIG]) {
    const poster = (await connectRaw(t, port)).write(post(json))
    const [answer] = await waitForResponses(poster, 1)
    t.equal(JSON.parse(answer?.body ?? '').got, json.length)
  }
})

const SLOW = 'GET /slow HTTP/1.1\r\nHost: a\r\n\r\n'

void t.test('a pipelined upgrade waits for the response before it', async (t) => {
  for (const [second, status] of [[handshake('/ws'), 101], [h2c('GET /page'), 200]] as const) {
    const [entered, released] = [gate(), gate()]
    const server = await startServer(t, (app) => {
      app.get('/slow', async (_request, reply) => {
        entered.open()
        await released.opened
        return reply.type('application/json').header('content-length', BIG.length)
          .send(Readable.from(BIG.match(/.{1,65536}/g) as string[]))
      })
      app.get('/page', () => ({ page: true }))
      app.get('/ws', { websocketHandler: {} })
    }, { websock: { upgradeTimeoutMs: HOUR, closeTimeoutMs: HOUR } })
    const client = await connectRaw(t, server.port)
    client.write(Buffer.concat([Buffer.from(SLOW), Buffer.from(second as string)]))
    await entered.opened
    await connect(t, server.url('/ws'))
    released.open()
    await client.until(({ text }) => /\r\n\r\n.*HTTP\/1.1.*\r\n\r\n/s.test(text))
    const [first, next] = parseAnswers(client.text)
    t.ok(first?.body === BIG, 'the answer to the first request is complete and first')
    t.equal(next?.status, status)
    client.socket.destroy()
    await server.app.close()
  }
})

void t.test('survives a TCP reset while a pipelined upgrade is waiting', async (t) => {
  const { opened: waiting, open: entered } = gate()
  const server = await startServer(t, (app) => {
    app.get('/slow', () => { entered(); return new Promise(() => {}) })
    app.get('/first', (request, reply) => {
      // As when the last write fails: 'error' follows the 'close' of the response.
      reply.raw.on('finish', () => request.raw.socket.destroy(new Error('write ECONNRESET')))
      return 'done'
    })
    app.get('/ws', { websocketHandler: greet })
  })
  const opened = once(server.app.server, 'connection') as Promise<[Socket]>
  const client = (await connectRaw(t, server.port)).write(SLOW + handshake('/ws'))
  const gone = once((await opened)[0], 'close')
  await waiting
  client.socket.resetAndDestroy()
  await gone.catch(() => {})
  t.equal(await (await connect(t, server.url('/ws'))).next(), 'open')
  const ending = await connectRaw(t, server.port)
  await ending.write('GET /first HTTP/1.1\r\nHost: a\r\n\r\n' + handshake('/ws')).ended
  t.equal(await (await connect(t, server.url('/ws'))).next(), 'open')
})

void t.test('closes a blocked pipelined upgrade on timeout and on app.close()', async (t) => {
  for (const how of ['time', 'close'] as const) {
    const { opened: waiting, open: entered } = gate()
    const server = await startServer(t, (app) => {
      app.get('/slow', (_request, reply) => {
        entered()
        reply.type('text/event-stream').send(new PassThrough().on('close', () => {}))
      })
      app.get('/ws', { websocketHandler: greet })
    }, { websock: { upgradeTimeoutMs: how === 'time' ? 200 : HOUR, closeTimeoutMs: 200 } })
    const raw = (await connectRaw(t, server.port)).write(SLOW + handshake('/ws'))
    await waiting
    // Both requests are in one packet, which Node reads at once.
    await turn()
    if (how === 'close') await server.app.close()
    await raw.ended
    t.notMatch(raw.text, /101 Switching/)
  }
})

void t.test('an upgrade of an HTTP route receives its response and is closed', async (t) => {
  const server = await start(t)
  const headers = { connection: ['close'] }
  for (const [path, frames, answer] of [
    ['/page', '', { status: 200, body: '{"page":"0"}', headers }],
    ['/page', text('early'), { status: 200, body: '{"page":"0"}', headers }],
    ['/none', '', { status: 404, headers }]
  ] as const) {
    const packet = Buffer.concat([Buffer.from(handshake(path)), Buffer.from(frames as string)])
    t.match(await exchange(t, server.port, packet), answer)
  }
})

void t.test('responds with 431 to more headers than Node reads', async (t) => {
  const called: string[] = []
  const many = Object.fromEntries(Array.from({ length: 1100 }, (_, i) => [`a${i}`, '']))
  const server = await startServer(t, (app) => {
    app.get('/ws', { websocketHandler: { init: () => { called.push('init') } } })
  })
  const upgrade = handshake('/ws', { ...many, Origin: 'http://evil.example' })
  const answer = await exchange(t, server.port, upgrade)
  // Newer versions of Node reject the request themselves.
  t.match(answer, { status: 431, body: /FST_WEBSOCK_TOO_MANY_HEADERS|Exceeded maximum allowed/ })
  t.strictSame(called, [])
})

void t.test('a forwarded request with too many headers is not replayed', async (t) => {
  const called: string[] = []
  const { app } = await startServer(t, (app) => {
    app.get('/admin', () => { called.push('admin') })
    app.post('/post', () => { called.push('post') })
  })
  // Without its Content-Length, the body would count as a second request.
  const smuggled = 'GET /admin HTTP/1.1\r\nHost: a\r\n\r\n'
  const many = Object.fromEntries(Array.from({ length: 1100 }, (_, i) => [`a${i}`, '']))
  const headers = { ...many, Upgrade: 'foo', 'Content-Length': String(smuggled.length) }
  const post = handshake('/post', headers, 'POST /post HTTP/1.1') + smuggled
  t.match(await exchange(t, await startSecondary(t, app.server), post), { status: 431 })
  t.strictSame(called, [])
})

/** For `localhost`, Fastify starts such a server for each further address. Returns its port. */
async function startSecondary (t: Teardown, main: Server): Promise<number> {
  const secondary = createServer().on('upgrade', main.emit.bind(main, 'upgrade'))
  await once(secondary.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => { secondary.close() })
  return (secondary.address() as AddressInfo).port
}
