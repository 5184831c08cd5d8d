import { once } from 'node:events'
import { connect, type ClientHttp2Session, type OutgoingHttpHeaders } from 'node:http2'
import type { TLSSocket } from 'node:tls'
import t from 'tap'
import { TYPE } from '../helpers/polling/server.ts'
import { HTTPS, startServer } from '../helpers/server.ts'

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
