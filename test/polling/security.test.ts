import crypto from 'node:crypto'
import { once } from 'node:events'
import { connect, type ClientHttp2Session, type OutgoingHttpHeaders } from 'node:http2'
import type { TLSSocket } from 'node:tls'
import { Registry } from 'prom-client'
import t from 'tap'
import { websockMetrics } from '../../src/metrics/index.ts'
import { captureBuiltin } from '../helpers/builtins.ts'
import { closeFrame, text } from '../helpers/frames.ts'
import {
  falseToken, headOf, openSocket, post, RawConnection, startPolling, TYPE
} from '../helpers/polling/server.ts'
import { echo, HTTPS, startRoute, startServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const websock = { drain: { timeoutMs: 50 } }
const polling = { websocketOptions: { longPolling: true }, websocketHandler: echo }

void t.test('hooks run once, and see an upgrade with the real headers', async (t) => {
  const seen: unknown[] = []
  const { http } = await startServer(t, (app) => {
    app.addHook('onRequest', async ({ method, url, ip, headers }) => {
      seen.push([method, url, ip, headers.cookie, headers.upgrade, headers['content-length']])
    })
    app.get('/', polling)
  }, { websock })
  const { body } = await post(http('/?ticket=1'), 'open ', { cookie: 'user=ann' })
  const connection = new RawConnection(http('/'), String(body).trim())
  await connection.send(0, text('one'))
  await connection.poll(0)
  t.strictSame(seen, [['GET', '/?ticket=1', '127.0.0.1', 'user=ann', 'websocket', undefined]])
})

void t.test('hooks see the raw headers of open, without its framing and handshake', async (t) => {
  const seen: unknown[] = []
  const dropped = {
    'transfer-encoding': 'chunked',
    expect: '100-continue',
    'sec-websocket-extensions': 'permessage-deflate',
    'sec-websocket-protocol': 'chat'
  }
  const { http } = await startServer(t, (app) => {
    app.addHook('onRequest', async ({ headers, raw }) => {
      seen.push(Object.keys(dropped).filter((name) => name in headers))
      seen.push(raw.rawHeaders.includes('X-User'))
    })
    app.get('/', polling)
  }, { websock })
  t.equal((await post(http('/'), 'open ', { ...dropped, 'X-User': 'ann' })).status, 200)
  t.strictSame(seen, [[], true])
})

void t.test('a hook that rejects an open can clear cookies', async (t) => {
  const cookie = 'session=; Max-Age=0'
  const { http } = await startServer(t, (app) => {
    app.addHook('onRequest', async (_, reply) => {
      return reply.code(401).header('set-cookie', cookie).send()
    })
    app.get('/', polling)
  })
  const { status, headers } = await post(http('/'), 'open ')
  t.strictSame([status, headers['set-cookie']], [401, [cookie]])
})

void t.test('a hook that responds and then throws rejects an open with its status', async (t) => {
  const { app, http } = await startServer(t, (app) => {
    app.addHook('onRequest', async (_, reply) => {
      reply.raw.writeHead(401).end()
      throw new Error('after the response')
    })
    app.get('/', polling)
  })
  t.equal((await post(http('/'), 'open ')).status, 401)
  await until(() => app.websock.stats().upgradesPending === 0)
  t.equal(app.websock.stats().routes['/']?.accepted, 0)
})

void t.test('a rejected open has only a status, which another origin cannot read', async (t) => {
  const { http } = await startServer(t, (app) => {
    app.get('/', polling)
    app.get('/private', { ...polling, onRequest: async (_, reply) => reply.code(401).send('why') })
    app.get('/page', { ...polling, onRequest: async (_, reply) => reply.send('secret') })
  })
  for (const [path, origin, status] of [
    ['/', 'https://other.example', 403], ['/', 'null', 403], ['/private', http(''), 401],
    ['/page', 'https://other.example', 200]
  ] as const) {
    const { headers, body, ...answer } = await post(http(path), 'open ', { origin })
    t.strictSame([answer.status, body.length], [status, 0], `${path} from ${origin}`)
    t.equal(headers['access-control-allow-origin'], undefined)
    t.equal(headers['content-type'], undefined)
    t.equal(headers['cache-control'], 'no-store, no-transform')
  }
})

void t.test('an allowed origin can read the responses, and no cache stores them', async (t) => {
  const origin = 'https://app.example'
  const { http } = await startPolling(t, echo, { checkOrigin: [origin] })
  for (const command of ['open ', 'probe', 'nonsense']) {
    t.has((await post(http('/'), command, { origin })).headers, {
      'access-control-allow-origin': origin,
      'access-control-allow-credentials': 'true',
      'x-content-type-options': 'nosniff',
      'cache-control': 'no-store, no-transform'
    }, command)
  }
})

void t.test('does not echo an origin with control characters', async (t) => {
  const fastify = { http: { insecureHTTPParser: true } } as object
  const { port } = await startPolling(t, echo, {}, { fastify })
  const { socket, received } = openSocket(t, port)
  socket.write(`${headOf(5).replace('host:', 'origin: a\x01b\r\nhost:')}probe`)
  await until(() => received() !== '')
  t.match(received(), /^HTTP\/1.1 200 /)
  t.notMatch(received(), /allow-origin/)
})

void t.test('open cannot add a header through its subprotocols', async (t) => {
  const { http } = await startPolling(t)
  t.equal((await post(http('/'), 'open a\r\ncookie: user=admin')).status, 400)
})

void t.test('open reaches only routes that have opted in', async (t) => {
  const reached: string[] = []
  const { http } = await startServer(t, (app) => {
    app.get('/:any', polling)
    app.get('/plain', async () => reached.push('plain'))
    app.get('/websocket', { websocketHandler: { init: () => { reached.push('websocket') } } })
    app.get('/foreign', { websocket: true }, () => { reached.push('foreign') })
  })
  for (const path of ['/plain', '/websocket', '/foreign', '/no/route', '/%zz']) {
    for (const command of ['open ', 'probe']) {
      const { status, headers } = await post(http(path), command)
      t.ok(status >= 400, `${command} ${path}: ${status}`)
      t.not(headers['content-type'], TYPE)
    }
  }
  t.strictSame(reached, [])
})

void t.test('open does not reach a plain route that differs only in a constraint', async (t) => {
  const { http } = await startServer(t, (app) => {
    app.addConstraintStrategy({
      name: 'tenant',
      storage: () => new Map() as never,
      deriveConstraint: ({ headers }) => headers['x-tenant']
    })
    app.get('/', { ...polling, constraints: { tenant: 'live' } })
    app.get('/', { constraints: { tenant: 'plain' } }, async () => t.fail('the plain route ran'))
  }, { websock })
  t.equal((await post(http('/'), 'open ', { 'x-tenant': 'plain' })).status, 404)
  t.equal((await post(http('/'), 'open ', { 'x-tenant': 'live' })).status, 200)
})

void t.test('the route is found after rewriteUrl', async (t) => {
  const { http } = await startServer(t, (app) => app.get('/new', polling), {
    fastify: { rewriteUrl: ({ url = '' }) => url === '/old' ? '/new' : '/elsewhere' }
  })
  for (const [path, status] of [['/new', 404], ['/old', 200], ['/old', 200]] as const) {
    t.equal((await post(http(path), 'probe')).status, status, path)
  }
})

void t.test('other requests reach the app, including a POST on the same path', async (t) => {
  const { http } = await startServer(t, (app) => {
    app.get('/', { ...polling, handler: async () => 'a page' })
    app.post('/', async ({ body }) => `same path: ${String(body)}`)
    app.post('/other', async ({ body }) => `other path: ${String(body)}`)
  })
  const plain = { 'content-type': 'text/plain' }
  for (const accept of ['*/*', `${TYPE}, */*`]) {
    t.equal(String((await post(http('/'), 'probe', { ...plain, accept })).body), 'same path: probe')
  }
  t.equal(String((await post(http('/other'), 'probe', plain)).body), 'other path: probe')
  t.equal(await (await fetch(http('/'), { headers: { accept: TYPE } })).text(), 'a page')
})

void t.test('without the option, no request is intercepted', async (t) => {
  const { http } = await startRoute(t, echo)
  t.match(await post(http('/'), 'probe'), { status: 404, headers: { 'content-type': /json/ } })
})

void t.test('the token appears in no log entry, stats or metric', async (t) => {
  const registry = new Registry()
  const { app, http, logs } = await startServer(t, async (app) => {
    await app.register(websockMetrics, { registry })
    app.get('/', polling)
  }, { level: 'trace' })
  const connection = await RawConnection.open(http('/'))
  await post(http('/'), `poll ${connection.token} nonsense`)
  await post(http('/'), `poll ${falseToken('another-node')} 0`)
  await connection.send(0, closeFrame(1000))
  await connection.poll((await connection.poll(0)).body.length)
  await until(() => logs.some(({ msg }) => msg === 'websocket closed'))
  const everything = JSON.stringify([logs, app.websock.stats(), await registry.metrics()])
  t.notOk(everything.includes(connection.token.slice(13)))
  t.notOk(everything.includes('another-node'))
})

// No sample of tokens can show that they are unpredictable, so this checks their source.
void t.test('each token has 128 new bits from the secure random generator', async (t) => {
  const { http } = await startPolling(t)
  const takeCalls = captureBuiltin(t, crypto, 'randomBytes', crypto.randomBytes)
  for (let count = 0; count < 3; count++) {
    const { token } = await RawConnection.open(http('/'))
    const secret = Buffer.from(token.slice(token.indexOf('.') + 1), 'base64url')
    const generated = takeCalls().map((call): unknown => 'returned' in call && call.returned)
    t.equal(secret.length, 16)
    t.ok(generated.some((bytes) => Buffer.isBuffer(bytes) && bytes.equals(secret)))
  }
})

void t.test('a token with one wrong character can neither read nor send', async (t) => {
  const { http } = await startPolling(t)
  const connection = await RawConnection.open(http('/'))
  await connection.send(0, text('one'))
  const { token } = connection
  for (const [at, character] of [...token].entries()) {
    if (character === '.') continue
    const wrongToken = token.slice(0, at) + (character === 'A' ? 'Q' : 'A') + token.slice(at + 1)
    const wrong = new RawConnection(http('/'), wrongToken)
    const answers = [await wrong.poll(0), await wrong.send(9, text('two'))]
    t.strictSame(answers.map(({ status }) => status), [410, 410], `character ${at}`)
  }
})

const CHECKS: Record<string, (socket: TLSSocket) => unknown> = {
  authorized: (socket) => socket.authorized,
  encrypted: (socket) => socket.encrypted && socket.authorized,
  authorizationError: (socket) => !socket.authorizationError,
  getPeerCertificate: (socket) => socket.getPeerCertificate().subject,
  getPeerX509Certificate: (socket) => socket.getPeerX509Certificate()
}

async function statusOf (session: ClientHttp2Session, headers: OutgoingHttpHeaders, body = '') {
  const stream = session.request(headers, { endStream: false }).end(body).resume()
  const [response] = await once(stream, 'response')
  return response[':status']
}

void t.test('a hook sees the client certificate of long polling over HTTP/2', async (t) => {
  const https = {
    ...HTTPS, allowHTTP1: true, ca: HTTPS.cert, requestCert: true, rejectUnauthorized: false
  }
  const { port } = await startServer(t, (app) => {
    for (const [name, check] of Object.entries(CHECKS)) {
      app.get(`/${name}`, {
        async onRequest (request, reply) {
          if (!check(request.raw.socket as TLSSocket)) return reply.code(401).send()
        },
        handler: async () => 'private',
        websocketHandler: { init () {} }
      })
    }
  }, {
    // The clients of this test do not poll, and so never receive a close frame.
    websock: { longPolling: true, drain: { timeoutMs: 50 } },
    fastify: { http2: true, https } as object
  })

  for (const [identity, expected] of [[HTTPS, 200], [{}, 401]] as const) {
    const options = { ...identity, ca: HTTPS.cert, servername: 'localhost' }
    const session = connect(`https://127.0.0.1:${port}`, options)
    t.teardown(() => session.destroy())
    for (const name of Object.keys(CHECKS)) {
      const get = await statusOf(session, { ':path': `/${name}` })
      const open = { ':path': `/${name}`, ':method': 'POST', accept: TYPE }
      const polling = await statusOf(session, open, 'open ')
      t.strictSame({ get, polling }, { get: expected, polling: expected }, name)
    }
  }
})
