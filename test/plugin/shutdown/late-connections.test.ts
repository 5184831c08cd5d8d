// Connections that the server accepts after a drain has outlasted Fastify's `pluginTimeout`.
import { once } from 'node:events'
import { connect as connectHttp2 } from 'node:http2'
import type { Test } from 'tap'
import { connect } from '../../helpers/client.ts'
import { test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { connectRaw } from '../../helpers/raw.ts'
import { HTTPS, startServer, type ServerOptions } from '../../helpers/server.ts'
import { gate, turns, until } from '../../helpers/until.ts'

const INSECURE = { rejectUnauthorized: false }

/** Starts `app.close()`, and returns when Fastify has run its hooks but the drain goes on. */
async function startLongDrain (t: Test, clock: FrozenClock, fastify: object) {
  const [reached, released] = [gate(), gate()]
  const server = await startServer(t, (app) => {
    app.get('/', {
      websocketOptions: { terminateTimeoutMs: 600_000 },
      websocketHandler: {
        terminate () {
          reached.open()
          return released.opened
        }
      }
    })
  }, { fastify } as ServerOptions)
  const scheme = 'https' in fastify ? 'wss' : 'ws'
  const client = await connect(t, `${scheme}://127.0.0.1:${server.port}/`, INSECURE)
  let isClosed = false
  void server.app.close().then(() => { isClosed = true })
  await Promise.all([reached.opened, client.closed])
  await clock.advance(10_000)
  async function endDrain (): Promise<void> {
    released.open()
    await clock.runUntil(() => !server.app.server.listening)
  }
  return { ...server, endDrain, isClosed: () => isClosed }
}

test('forceCloseConnections closes a socket that connects late in a drain', async (t, clock) => {
  const { app, port, endDrain, isClosed } =
    await startLongDrain(t, clock, { forceCloseConnections: true })
  const [{ socket }] = await Promise.all([connectRaw(t, port), once(app.server, 'connection')])
  await endDrain()
  await until(() => socket.readableEnded)
  await t.resolves(until(isClosed))
})

test('without forceCloseConnections, a late socket stays open', async (t, clock) => {
  const { app, port, endDrain, isClosed } = await startLongDrain(t, clock, {})
  const [client] = await Promise.all([connectRaw(t, port), once(app.server, 'connection')])
  client.write('GET /unknown HTTP/1.1\r\nHost: localhost\r\n')
  await turns()
  await endDrain()
  await client.write('\r\n').until(({ status }) => status > 0)
  t.equal(client.status, 503)
  await until(isClosed)
})

test('forceCloseConnections closes a late HTTP/2 session', async (t, clock) => {
  const https = { ...HTTPS, allowHTTP1: true }
  const { app, port, endDrain, isClosed } =
    await startLongDrain(t, clock, { forceCloseConnections: true, http2: true, https })
  const session = connectHttp2(`https://127.0.0.1:${port}`, INSECURE)
  t.teardown(() => session.destroy())
  await Promise.all([once(session, 'remoteSettings'), once(app.server, 'session')])
  await endDrain()
  await until(() => session.closed)
  await t.resolves(until(isClosed))
})
