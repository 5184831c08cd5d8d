// What the client does before the first receipt, and when none comes.
import type { Test } from 'tap'
import { WebSocket } from 'ws'
import { PollingWebSocket } from '../../src/client/polling/index.ts'
import { startScripted } from '../helpers/client/connect.ts'
import { range, Sender } from '../helpers/client/sender.ts'
import { replace } from '../helpers/client/simulation.ts'
import { crash, Site } from '../helpers/client/site.ts'
import { exactTest, test } from '../helpers/frozen-clock.ts'
import { Network, noResponse } from '../helpers/polling/network.ts'
import { turns, until } from '../helpers/until.ts'

const NO_ANSWER = ['1006 no answer']

/** A socket whose link dies after the handshake. */
class DeadSocket extends WebSocket {
  override emit (event: string, ...args: unknown[]): boolean {
    return event === 'message' || event === 'pong' || super.emit(event, ...args)
  }
}

/** Like that of a browser, it cannot send ping frames. */
class BrowserSocket extends WebSocket {
  override ping = undefined as never
}

function watchWarnings (t: Test): string[] {
  const warnings: string[] = []
  replace(t, console, 'warn', (text: string) => warnings.push(text))
  return warnings
}

/** Connects to a route, which a quiet server without receipts then replaces. */
async function rollBack (t: Test, Socket: typeof WebSocket) {
  const site = await Site.start(t, { options: { rateLimit: { messages: 1, intervalMs: 60_000 } } })
  const quiet = await startScripted(t)
  const target = { url: site.url, runs: [] }
  const sender = new Sender(t, target, { WebSocket: Socket })
  await sender.untilOpen()
  target.url = quiet.url
  site.connections[0]!.close(3000)
  await until(() => quiet.upgrades === 1 && sender.status === 'open')
  return { quiet, sender }
}

test('notices a link that dies before the first receipt, and reports', async (t, clock) => {
  const sender = new Sender(t, await Site.start(t), { WebSocket: DeadSocket })
  await sender.untilOpen()
  sender.send(1)
  await clock.advance(30_000)

  t.strictSame([sender.ends, sender.lost], [NO_ANSWER, [[1, 'unconfirmed']]])
})

exactTest('does the same on the first connection of long polling', async (t, clock) => {
  const site = await Site.start(t, { options: { longPolling: true } })
  const network = new Network(t, site.node.app)
  network.intercept = ({ command }) => command === 'open' ? undefined : noResponse()
  const sender = new Sender(t, site, { WebSocket: PollingWebSocket, giveUp: { attempts: 1 } })
  await clock.runUntil(() => sender.status === 'open')
  sender.send(1)
  await clock.advance(30_000)

  t.strictSame([sender.status, sender.lost], ['closed', [[1, 'unconfirmed']]])
})

test('forgets nothing of a large upload that precedes the first receipt', async (t) => {
  const site = await Site.start(t, { script: { 2: crash } })
  const sender = new Sender(t, site, { maxBufferedBytes: 1000 })
  sender.send(...range(1, 4).map((n) => ({ n, text: 'x'.repeat(2000) })))

  t.strictSame(await sender.finish(), {
    runs: [[1, 2], [3, 4]], dropped: [], lost: [[2, 'failed']], ends: ['1011']
  })
})

test('a quiet server without receipts keeps a client that had them', async (t, clock) => {
  const { quiet, sender } = await rollBack(t, WebSocket)
  sender.send(1)
  const pong = new Promise((resolve) => sender.socket.once('pong', resolve))
  await clock.advance(1000)
  await pong
  await clock.advance(120_000)
  t.strictSame(sender.ends, ['3000'])

  sender.client.subscribe(({ status }) => { if (status === 'waiting') sender.send(2, 3, 4) })
  sender.socket.terminate()
  await until(() => quiet.received.length === 4, 'the old rate limit no longer applies')
  t.strictSame(sender.lost, [])
})

for (const [handover, expected] of [[true, 1], [false, 0]] as const) {
  test(`with handover: ${handover}, a silent server gets ${expected} pings`, async (t, clock) => {
    let pings = 0
    const server = await startScripted(t, ({ socket }) => socket.on('ping', () => pings++))
    const sender = new Sender(t, { url: server.url, runs: [] }, { WebSocket, handover })
    await sender.untilOpen()
    let pongs = 0
    sender.socket.on('pong', () => pongs++)
    sender.send(1)
    await clock.advance(1000)
    await until(() => pongs === expected)
    await clock.advance(120_000)
    sender.send(2)
    await until(() => server.received.length === 2)

    t.strictSame([pings, sender.ends], [expected, []])
  })
}

test('without ping frames, a quiet server counts as dead only once', async (t, clock) => {
  const { quiet, sender } = await rollBack(t, BrowserSocket as typeof WebSocket)
  sender.send(1)
  await clock.advance(30_000)
  await until(() => quiet.upgrades === 2 && sender.status === 'open')
  sender.send(2)
  await clock.advance(120_000)

  t.strictSame([sender.ends, sender.lost], [['3000', ...NO_ANSWER], [[1, 'unconfirmed']]])
})

for (const [name, Socket] of Object.entries({ WebSocket, PollingWebSocket })) {
  test(`${name}: warns once if a proxy strips the query`, async (t, clock) => {
    const site = await Site.start(t, { options: { longPolling: true } })
    const warnings = watchWarnings(t)
    class Stripped extends (Socket as typeof PollingWebSocket) {
      constructor (url: string | URL) { super(String(url).replace(/\?.*/, '')) }
    }
    const sender = new Sender(t, site, { WebSocket: Stripped })
    await sender.untilOpen()
    await clock.advance(10_000)
    await until(() => warnings.length > 0)
    site.connections[0]!.close(3000)
    await until(() => site.connections.length === 2)

    site.connections[1]!.send('{}')
    await sender.client[Symbol.asyncIterator]().next()

    t.equal(warnings.length, 1)
    t.match(warnings[0], /no receipts.*forward the query.*handover: false/)
    await sender.finish()
  })
}

test('with handover: false, it does not warn', async (t) => {
  const server = await startScripted(t, ({ socket }) => socket.send('{}'))
  const warnings = watchWarnings(t)
  const sender = new Sender(t, { url: server.url, runs: [] }, { handover: false })
  await sender.client[Symbol.asyncIterator]().next()
  await turns()

  t.strictSame(warnings, [])
})
