// Slow links, paused servers and rate limits must not end a healthy connection.
// The sockets are real. The clock is frozen, and moves only when nothing is in transit.
import type { Socket } from 'node:net'
import { WebSocket } from 'ws'
import { typed, type WebsockOptions } from '../../../src/index.ts'
import { connect, startScripted, until as untilStatus } from '../../helpers/client/connect.ts'
import { replace, track } from '../../helpers/client/simulation.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { readPage } from '../../helpers/manual/pages.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { startRoute, startUntyped, type App } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const STEP_MS = 10
/** The speed of a slow link: 5 MB per second. */
const BYTES_PER_MS = 5000

/** Returns the first options of the plugin or of a route that a page shows in several lines. */
function optionsOf (page: string): WebsockOptions {
  const [, literal] = /(?:register\(websock, |websocketOptions: )(\{\n[^]*?\n( *)\})(?=,?\)?\n)/
    .exec(readPage(page)) ?? []
  // eslint-disable-next-line no-new-func -- an object literal from our own docs
  return new Function(`return ${literal}`)() as WebsockOptions
}

/** Observes both ends of the latest connection of a client that uses the returned `WebSocket`. */
function watchLink (app: App) {
  let serverEnd: Socket
  let clientEnd: Socket
  app.server.on('connection', (socket: Socket) => { serverEnd = socket })
  const untilRead = (from: Socket, to: Socket): Promise<void> =>
    until(() => to.destroyed || to.bytesRead === from.bytesWritten)
  return {
    WebSocket: class extends WebSocket {
      constructor (url: string | URL) {
        super(url)
        this.on('upgrade', ({ socket }) => { clientEnd = socket })
      }
    },
    untilServerHasRead: () => untilRead(clientEnd, serverEnd),
    untilClientHasRead: () => untilRead(serverEnd, clientEnd)
  }
}

for (const page of ['docs/deployment/security.md', 'docs/deployment/rolling-deploys.md']) {
  test(`a backlog needs one connection with the options of ${page}`, async (t, clock) => {
    const websock = optionsOf(page)
    t.ok(Object.keys(websock).length > 0)
    const received: number[] = []
    let connections = 0
    const server = await startUntyped(t, {
      schema: { websocket: { receive: typed(), send: typed() } },
      websocketHandler: {
        init () { connections++ },
        handleIn ({ n, ref }, _state, ws) {
          received.push(n)
          if (ref) return ws.push({ ref })
        }
      }
    }, { websock })

    const link = watchLink(server.app)
    const client = connect(t, server.url('/'), { WebSocket: link.WebSocket })
    for (let n = 0; n < 130; n++) client.send({ event: 'reading', n, text: 'x'.repeat(400) })
    const last = track(client.request({ event: 'last', n: 130 }))
    await untilStatus(client, 'open')
    while (last.status === 'pending') {
      await link.untilServerHasRead()
      await link.untilClientHasRead()
      await clock.advance(STEP_MS)
    }
    t.equal(last.status, 'resolved')
    t.strictSame(received, [...Array(131).keys()])
    t.equal(connections, 1)
  })
}

test('a server that has paused reading does not count as dead', async (t, clock) => {
  const pauseMs = 3000
  let isPaused = false
  const { app, url } = await startRoute(t, {
    handleIn (_message, _state, ws) {
      ws.pause()
      ws.postAfter('resume', pauseMs)
      isPaused = true
    },
    handleInfo (_info, _state, ws) {
      ws.resume()
      return ws.push('{"event":"resumed"}')
    }
  }, { heartbeatIntervalMs: 1000 })
  const link = watchLink(app)
  const ping = { intervalMs: 50, timeoutMs: 1500 }
  const client = connect(t, url('/'), { ping, WebSocket: link.WebSocket })
  const events: string[] = []
  await untilStatus(client, 'open')
  client.on('resumed', () => { events.push('resumed') })
  client.subscribe(({ status }) => { events.push(status) })
  // A paused server sends pongs only to a client that has pinged before.
  client.wake()
  client.send({ event: 'pause' })
  await until(() => isPaused)

  for (let passedMs = 0; passedMs < pauseMs; passedMs += STEP_MS) {
    await link.untilClientHasRead()
    await clock.advance(STEP_MS)
  }
  await until(() => events.length > 1)
  t.strictSame(events, ['open', 'resumed'])
})

test('a ping that waits behind an upload does not time out', async (t, clock) => {
  const server = await startScripted(t)
  const proxy = await startProxy(t, server.port)
  const client = connect(t, `ws://127.0.0.1:${proxy.port}/`, {
    ping: { message: () => ({ event: 'ask' }), intervalMs: 100, timeoutMs: 300 }
  })
  await untilStatus(client, 'open')

  const finishUpload = proxy.pause()
  const text = 'x'.repeat(1_000_000)
  for (let n = 0; n < 6; n++) client.send({ event: 'n', n, text })
  await clock.advance(6 * text.length / BYTES_PER_MS)
  finishUpload()
  t.equal(client.getSnapshot().status, 'open')

  await client.request({ event: 'ask', n: 6 })
  t.strictSame(server.received.map(({ n }) => n ?? 'ping'), [0, 1, 2, 3, 4, 5, 'ping', 6])
  t.equal(server.upgrades, 1)
})

test('a download that outlasts the ping timeout arrives eventually', async (t, clock) => {
  // A random backoff could be so short that the frozen clock leaves its timer real.
  replace(t, Math, 'random', () => 0.5)
  const text = 'x'.repeat(2_000_000)
  let finishDownload = (): void => {}
  const server = await startScripted(t, ({ socket, request }) => {
    // Holds back the snapshot, and the pongs that follow it.
    request.socket.cork()
    finishDownload = () => request.socket.uncork()
    socket.send(JSON.stringify({ event: 'snapshot', text }))
  })
  const ping = { message: () => ({ event: 'ask' }), intervalMs: 50, timeoutMs: 50 }
  const client = connect(t, server.url, { ping })
  let hasSnapshot = false
  client.on('snapshot', () => { hasSnapshot = true })
  const status = (): string => client.getSnapshot().status

  async function outlastsDownload (): Promise<boolean> {
    await untilStatus(client, 'open')
    for (let bytes = 0; bytes < text.length; bytes += STEP_MS * BYTES_PER_MS) {
      await clock.advance(STEP_MS)
      if (status() !== 'open') return false
    }
    return true
  }
  while (!await outlastsDownload()) {
    if (server.upgrades === 10) throw new Error('no connection lasts long enough')
    await clock.runUntil(() => status() !== 'waiting')
  }
  finishDownload()
  await until(() => hasSnapshot)
  t.ok(server.upgrades > 1)
})
