import { once } from 'node:events'
import type { Socket } from 'node:net'
import { Type } from '@fastify/type-provider-typebox'
import type { FastifyRequest } from 'fastify'
import t from 'tap'
import { connect, refused } from '../helpers/client.ts'
import { connectRaw, exchange, handshake, parseAnswers, text } from '../helpers/raw.ts'
import { startRoute, startServer, type Teardown, type TestServer } from '../helpers/server.ts'
import { refusals } from '../hostile/cases-handshake.ts'
import { Peer } from '../hostile/peer.ts'

const HOUR = 3_600_000

const schema = {
  params: Type.Object({ id: Type.Integer() }),
  querystring: Type.Object({ since: Type.Optional(Type.Integer({ minimum: 0 })) }),
  headers: Type.Object({ 'x-level': Type.Optional(Type.Integer()) })
}

/** Starts a server that calls `hook` in the onRequest and preValidation phases. */
function start (t: Teardown, hook: (request: FastifyRequest) => Promise<void> = async () => {}) {
  return startServer(t, (app) => {
    for (const phase of ['onRequest', 'preValidation'] as const) app.addHook(phase, hook)
    app.get('/ws', { websocketHandler: {} })
    app.get('/both', { websocketHandler: {}, handler: () => 'plain' })
    app.get('/versioned', {
      websocketOptions: { subprotocols: ['v2', 'v1'], requireSubprotocol: true },
      websocketHandler: {}
    })
    app.get('/deflate', { websocketOptions: { compress: true }, websocketHandler: {} })
    app.get('/typed/:id', { schema, websocketHandler: {} })
    // With these timeouts, a socket that closes during a test was closed by the response.
  }, { websock: { closeTimeoutMs: HOUR, upgradeTimeoutMs: HOUR } })
}

const BAD = 'FST_WEBSOCK_BAD_HANDSHAKE'
const [INVALID, BAD_URL] = ['FST_ERR_VALIDATION', 'FST_ERR_BAD_URL']
const NO_SUBPROTOCOL = 'FST_WEBSOCK_NO_SUBPROTOCOL'
const offer = (path: string, protocols: string): string =>
  handshake(path, { 'Sec-WebSocket-Protocol': protocols })

const REJECTIONS: ReadonlyArray<
  readonly [bytes: string | Buffer, status: number, code: string, message?: string]
> = [
  [handshake('/both', { 'Sec-WebSocket-Version': '8' }), 426, 'FST_WEBSOCK_UNSUPPORTED_VERSION'],
  [handshake('/ws', { 'Sec-WebSocket-Key': '' }), 400, BAD, 'Sec-WebSocket-Key must be 16 bytes'],
  [handshake('/ws', { Host: undefined }), 400, BAD, 'Host is missing'],
  [handshake('/ws', { Connection: 'close, upgrade', Host: undefined }), 400, BAD],
  [handshake('/ws', {}, 'GET /ws HTTP/1.0'), 400, BAD, 'HTTP must be 1.1'],
  [
    handshake('/ws', { Origin: 'https://evil.example' }),
    403, 'FST_WEBSOCK_ORIGIN_REFUSED', 'Origin https://evil.example is not allowed here: ' +
      '`checkOrigin` is true, and the host of this request is 127.0.0.1'
  ],
  [offer('/versioned', 'v3, v4'), 400, NO_SUBPROTOCOL, 'these subprotocols is required: v2, v1'],
  [offer('/versioned', 'V2'), 400, NO_SUBPROTOCOL],
  [handshake('/versioned'), 400, NO_SUBPROTOCOL],
  [offer('/ws', 'a, b, a'), 400, BAD, 'Sec-WebSocket-Protocol must be a list of different tokens'],
  // A non-breaking space is white space in Unicode.
  [Buffer.from(offer('/ws', 'a\u00a0'), 'latin1'), 400, BAD],
  [offer('/ws', 'a b'), 400, BAD],
  [handshake('/deflate', { 'Sec-WebSocket-Extensions': 'permessage-deflate; =' }), 400, BAD],
  [handshake('/typed/one'), 400, INVALID, 'params/id must be integer'],
  [handshake('/typed/1?since=-1'), 400, INVALID, 'querystring/since must be >= 0'],
  [handshake('/typed/1', { 'X-Level': 'high' }), 400, INVALID, 'headers/x-level must be integer'],
  [handshake('/%zz'), 400, BAD_URL],
  [handshake('/nowhere'), 404, '', 'Route GET:/nowhere not found']
]

void t.test('responds to an invalid upgrade with an error and closes the socket', async (t) => {
  type Verdict = Awaited<ReturnType<typeof server.app.websock.validateUpgrade>>
  const verdicts: Verdict[] = []
  const server: TestServer = await start(t, async (request) => {
    verdicts.push(await server.app.websock.validateUpgrade(request))
  })
  for (const [bytes, status, code, message = ''] of REJECTIONS) {
    for (const frames of ['', text('early')]) {
      verdicts.length = 0
      const packet = Buffer.concat([Buffer.from(bytes as string), Buffer.from(frames as string)])
      const { headers, ...answer } = await exchange(t, server.port, packet)
      const name = `${bytes.toString('latin1')}, with ${frames.length} more bytes`
      t.equal(answer.status, status, name)
      t.match(JSON.parse(answer.body), { statusCode: status, ...code !== '' && { code } }, name)
      t.ok((JSON.parse(answer.body) as { message: string }).message.includes(message), name)
      t.strictSame(headers['connection'], [status === 426 ? 'upgrade, close' : 'close'], name)
      t.strictSame(headers['upgrade'], status === 426 ? ['websocket'] : undefined, name)
      t.strictSame(headers['sec-websocket-version'], status === 426 ? ['13'] : undefined, name)
      // No hook runs for a bad URL.
      const known = code === BAD_URL ? [] : [code.startsWith('FST_WEBSOCK') ? code : undefined]
      t.strictSame([...new Set(verdicts.map((verdict) => verdict?.code))], known, name)
    }
  }
  t.strictSame(server.logs, [], 'a rejected upgrade is not logged as a warning')
})

void t.test('rejects each malformed handshake of the hostile suite', async (t) => {
  const server = await start(t)
  for (const { name, send, expected } of refusals) {
    const peer = new Peer({ host: '127.0.0.1', port: server.port, path: '/ws', deflate: false })
    t.teardown(() => peer.destroy())
    await peer.perform(send)
    await peer.until(() => false)
    t.equal(peer.received, expected, name)
  }
  t.strictSame(server.logs, [], 'a rejected upgrade is not logged as a warning')
})

void t.test("a plain GET receives 426, or the response of the route's handler", async (t) => {
  const server = await start(t)
  const none = { 'Sec-WebSocket-Key': undefined, 'Sec-WebSocket-Version': undefined }
  for (const headers of [
    { ...none, Upgrade: undefined, Connection: undefined },
    { Upgrade: undefined },
    { Connection: undefined },
    { Connection: 'keep-alive' },
    { Upgrade: 'h2c' },
    { Upgrade: 'websocket2' },
    { Upgrade: 'websocket/13' }
  ]) {
    const name = JSON.stringify(Object.entries(headers))
    const client = (await connectRaw(t, server.port)).write(handshake('/ws', headers))
    await client.until(({ text }) => text.includes('}'))
    const [answer] = parseAnswers(client.text)
    const expected = { upgrade: ['websocket'], connection: ['upgrade'] }
    t.match(answer, { status: 426, headers: expected }, name)
    t.match(JSON.parse(answer?.body ?? ''), {
      statusCode: 426, code: 'FST_WEBSOCK_UPGRADE_REQUIRED', error: 'Upgrade Required'
    })
    client.bytes = Buffer.alloc(0)
    client.write(handshake('/both', headers))
    await client.until(({ text }) => text.includes('plain'))
    t.match(parseAnswers(client.text), [{ status: 200, body: 'plain' }], 'keep-alive works')
  }
})

void t.test('a plain GET with Connection: close is closed after its 426', async (t) => {
  const server = await start(t)
  const upgrade = { status: 426, headers: { upgrade: ['websocket'] } }
  const close = { Connection: 'close', Upgrade: undefined }
  for (const bytes of [handshake('/ws', close), 'GET /ws HTTP/1.0\r\nHost: a\r\n\r\n']) {
    t.match(await exchange(t, server.port, bytes), upgrade)
  }
})

void t.test('a HEAD request is handled like a plain GET', async (t) => {
  const server = await start(t)
  const upgrade = { status: 426, headers: { upgrade: ['websocket'] } }
  const close = { Connection: 'close', Upgrade: undefined }
  for (const headers of [close, { Connection: 'upgrade, close' }]) {
    const ask = (path: string) =>
      exchange(t, server.port, handshake(path, headers, `HEAD ${path} HTTP/1.1`))
    t.match(await ask('/ws'), { ...upgrade, body: '' })
    t.match(await ask('/both'), { status: 200, headers: { 'content-length': ['5'] }, body: '' })
  }
})

void t.test('parses header lists and selects the subprotocol in server order', async (t) => {
  const server = await startServer(t, (app) => app.get('/ws', {
    websocketOptions: { subprotocols: ['v2', 'v1'] },
    websocketHandler: { init: (_args, ws) => ws.push(String(ws.subprotocol)) }
  }))
  const offers = ([
    // RFC 9110 §5.6.1.2: empty elements of a list are ignored.
    ['v1, v2', 'v2'], ['v0, v1', 'v1'], ['v1,', 'v1'], ['v0, ,v1', 'v1'], ['', 'null'],
    [' , ', 'null'], ['v3', 'null'], ['v10', 'null'], ['V1', 'null'], ['bearer.v2, v1', 'v1']
  ] as const).map(([list, chosen]) => [{ 'Sec-WebSocket-Protocol': list }, chosen] as const)
  for (const [headers, chosen] of [
    [{ Upgrade: 'foo, websocket' }, 'null'],
    [{ Upgrade: 'WebSocket,foo/1' }, 'null'],
    [{ Connection: 'keep-alive, Upgrade' }, 'null'],
    [{ Connection: 'UPGRADE' }, 'null'],
    ...offers
  ] as const) {
    const raw = (await connectRaw(t, server.port)).write(handshake('/ws', headers))
    await raw.until((client) => client.frames().length === 1)
    t.equal(String(raw.frames()[0]?.payload), chosen, JSON.stringify(headers))
    t.strictSame(parseAnswers(raw.head)[0]?.headers, {
      upgrade: ['websocket'],
      connection: ['Upgrade'],
      'sec-websocket-accept': ['s3pPLMBiTxaQ9kYGzzhZRbK+xOo='],
      ...chosen !== 'null' && { 'sec-websocket-protocol': [chosen] }
    })
  }
})

void t.test("destroys a rejected client's socket after closeTimeoutMs", async (t) => {
  const server = await startServer(t, (app) => {
    app.get('/ws', { websocketOptions: { closeTimeoutMs: 60 }, websocketHandler: {} })
    app.get('/hook', {
      websocketOptions: { closeTimeoutMs: 60, upgradeTimeoutMs: 60 },
      onRequest: () => {},
      websocketHandler: {}
    })
  }, { websock: { closeTimeoutMs: HOUR } })
  for (const [bytes, minMs] of [
    [handshake('/ws', { Origin: 'https://evil.example' }), 60], [handshake('/hook'), 120]
  ] as const) {
    const opened = once(server.app.server, 'connection') as Promise<[Socket]>
    const client = await connectRaw(t, server.port, { allowHalfOpen: true })
    const [socket] = await opened
    const closed = once(socket, 'close', { signal: AbortSignal.timeout(20_000) })
    const from = performance.now()
    client.write(bytes)
    await closed
    t.ok(client.status === 403 || client.status === 503)
    t.ok(performance.now() - from >= minMs - 5, 'the socket stays open until then')
  }
})

void t.test('a strict headers schema does not affect the handshake', async (t) => {
  const headers = Type.Object({ 'x-level': Type.Integer() }, { additionalProperties: false })
  const server = await startServer(t, (app) => app.get('/ws', {
    schema: { headers },
    websocketOptions: { subprotocols: ['v1'] },
    websocketHandler: {
      init: ({ headers }, ws) => ws.push(`${headers['x-level'] + 1} ${ws.subprotocol}`)
    }
  }))
  const protocols = ['v1']
  const client = await connect(t, server.url('/ws'), { headers: { 'X-Level': '3' }, protocols })
  t.equal(await client.next(), '4 v1')
  t.equal((await refused(server.url('/ws'), { protocols })).status, 400)
})

void t.test('rejects a second Host header in any letter case', async (t) => {
  const { port } = await startServer(t, (app) => app.get('/', { websocketHandler: {} }))
  for (const name of ['host', 'HOST']) {
    const client = (await connectRaw(t, port)).write(handshake('/', { [name]: 'other.example' }))
    await client.until(({ text }) => text.includes('\r\n\r\n'))
    t.equal(client.status, 400, name)
  }
})

void t.test('a Content-Length of zero is no body, however it is written', async (t) => {
  const { port } = await start(t)
  for (const [length, status] of [['0', 101], ['00', 101], ['01', 400]] as const) {
    const client = await connectRaw(t, port)
    client.write(`${handshake('/ws', { 'Content-Length': length })}${'x'.repeat(Number(length))}`)
    await client.until(({ text }) => text.includes('\r\n\r\n'))
    t.equal(client.status, status, length)
  }
})

void t.test('an offer of only unlisted subprotocols logs one warning per route', async (t) => {
  const { url, logs } = await startServer(t, (app) => {
    app.get('/none', { websocketHandler: {} })
    app.get('/other', { websocketOptions: { subprotocols: ['v2'] }, websocketHandler: {} })
  }, { level: 'info' })
  for (const path of ['/none', '/none', '/other', '/other']) {
    await t.rejects(connect(t, url(path), { protocols: ['secret-offer'] }), /sent no subprotocol/)
  }
  const warnings = logs.filter(({ level }) => level >= 40)
  t.strictSame(warnings.map(({ route }) => route), ['/none', '/other'])
  t.match(warnings[0]?.msg, /only subprotocols that this route does not list.*`subprotocols`/)
  t.match(warnings[0]?.msg, "offer 'websock-user.NAME' and 'websock-token.TOKEN'")
  t.match(warnings[0]?.msg, "offer ['bearer', token] and list 'bearer'")
  t.notMatch(JSON.stringify(logs), 'secret-offer')
})

void t.test('no offer, or one with a listed subprotocol, logs nothing', async (t) => {
  const { url, logs } = await startRoute(t, {}, { subprotocols: ['v2'] })
  await connect(t, url('/'))
  await connect(t, url('/'), { protocols: ['token.secret', 'v2'] })
  t.strictSame(logs, [])
})

void t.test('`requireSubprotocol` rejects such an offer without that warning', async (t) => {
  const { url, logs } = await startRoute(t, {}, { subprotocols: ['v2'], requireSubprotocol: true })
  t.equal((await refused(url('/'), { protocols: ['v1'] })).status, 400)
  t.strictSame(logs, [])
})
