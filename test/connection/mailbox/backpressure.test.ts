import t from 'tap'
import { setImmediate as turn } from 'node:timers/promises'
import type { WebsocketContext, WebsockOptions } from '../../../src/index.ts'
import { connect, connectAndSend } from '../../helpers/client.ts'
import { disableTurns } from '../../helpers/one-turn.ts'
import { openRaw, text, wire, type RawClient } from '../../helpers/raw.ts'
import { startRoute, startServer, type Teardown, type TestServer } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'

// The maximum size of one socket read in Node.
const ONE_READ = 65_536

const count = (n: number): string[] => Array.from({ length: n }, (_, i) => String(i))
const texts = (...words: string[]): string[] => words.map((word) => `text ${word}`)

interface Held {
  server: TestServer
  client: RawClient
  ws: Pick<WebsocketContext<string, unknown, unknown>, 'pause' | 'resume'>
  open: () => void
}

/** A route whose `hold` message blocks the mailbox until `open()`, and its only connection. */
async function startHeld (t: Teardown, limits: WebsockOptions): Promise<Held> {
  const { opened, open } = gate()
  const sides: Array<Pick<Held, 'ws'>> = []
  const server = await startRoute(t, {
    init: (_args, ws) => {
      sides.push({ ws })
      return ws.push('init')
    },
    handleIn: async ({ data }, _state, ws) => {
      const [first = ''] = String(data).split(' ')
      if (first === 'hold') await opened
      return ws.push(first)
    }
  }, {}, { websock: limits })
  const client = await openRaw(t, server.port)
  client.write(text('hold'))
  return { server, client, open, ...sides[0] as Pick<Held, 'ws'> }
}

/** The bytes consumed from the socket, excluding what is read ahead. */
const bytesTaken = ({ server }: Held): number =>
  server.app.websock.stats().routes['/']?.bytesReceived ?? NaN
const isPaused = ({ server }: Held): boolean => server.app.websock.stats().heldReaders.count === 1

/** Returns how many bytes are consumed during many turns of the server's event loop. */
async function takenMeanwhile (held: Held): Promise<number> {
  const before = bytesTaken(held)
  for (let i = 0; i < 10; i++) await fetch(held.server.http('/'))
  return bytesTaken(held) - before
}

void t.test('a full mailbox pauses reading without losing messages', async (t) => {
  disableTurns(t)
  for (const { limits, padding, mark } of [
    { limits: { maxMailboxLength: 10 }, padding: 60_000, mark: 11 * 60_020 },
    { limits: { maxMailboxLength: 10 }, padding: 100, mark: 11 * 120 },
    { limits: { maxMailboxBytes: 100_000 }, padding: 1000, mark: 101_000 + 110 * 16 },
    { limits: { maxMailboxLength: 1 }, padding: 1000, mark: 2 * 1020 }
  ]) {
    const held = await startHeld(t, limits)
    const { client, open } = held
    const before = bytesTaken(held)
    // For the first case, more than the kernel buffers.
    const numbers = count(padding === 60_000 ? 200 : 3000)
    client.write(Buffer.concat(numbers.map((i) => text(`${i} ${'x'.repeat(padding)}`))))
    await until(() => isPaused(held), 'reading is paused')
    const name = `${JSON.stringify(limits)} with ${padding} bytes each`
    t.equal(await takenMeanwhile(held), 0, `${name}: reading has stopped`)
    const taken = bytesTaken(held) - before
    t.ok(taken <= mark + ONE_READ, `${name}: ${taken} bytes were taken`)
    if (padding === 60_000) t.ok(client.socket.writableLength > 0, 'the client waits')
    t.strictSame(wire(client), ['text init'])
    open()
    await client.until(() => client.frames().length === numbers.length + 2)
    t.strictSame(wire(client), texts('init', 'hold', ...numbers), `${name}: nothing is lost`)
  }
})

void t.test('ws.pause() and a full mailbox pause reading independently', async (t) => {
  disableTurns(t)
  for (const first of ['handler', 'mailbox']) {
    const held = await startHeld(t, { maxMailboxLength: 5 })
    const { client, ws, open } = held
    await until(() => bytesTaken(held) > 0, 'the first message is read')
    if (first === 'handler') for (let n = 0; n < 2; n++) ws.pause()
    client.write(Buffer.concat(count(100).map(text)))
    if (first === 'handler') {
      t.equal(await takenMeanwhile(held), 0, 'paused by the handler')
      ws.resume()
    }
    await until(() => isPaused(held), 'paused by the mailbox')
    ws.pause()
    ws.resume()
    t.ok(isPaused(held), 'paused after the handler resumes, because the mailbox is full')
    ws.pause()
    open()
    await client.until(() => client.frames().length === 102)
    client.write(text('more'))
    t.equal(await takenMeanwhile(held), 0, 'paused by the handler when the mailbox has room again')
    ws.resume()
    await client.until(() => client.frames().length === 103)
    t.strictSame(wire(client), texts('init', 'hold', ...count(100), 'more'), first)
  }
})

void t.test('infos above maxMailboxInfos close with 1013, or are dropped', async (t) => {
  const reasons: unknown[] = []
  const handled: Record<string, unknown[]> = { close: [], drop: [] }
  const server = await startServer(t, (app) => {
    for (const infoOverflow of ['close', 'drop'] as const) {
      app.get(`/${infoOverflow}`, {
        websocketOptions: { infoOverflow, maxMailboxInfos: 4 },
        websocketHandler: {
          handleIn: async (_message, _state, ws) => {
            const taken = [1, 2, 3, 4, 5, 6].map((info) => ws.post(info)).join()
            const { signal: { aborted } } = ws
            await turn()
            return ws.push(`${taken},${ws.ref.post(7)} ${aborted} ${ws.droppedInfos}`)
          },
          handleInfo: (info, _state, ws) => {
            handled[infoOverflow]?.push(info)
            if (info === 4) return ws.push('four')
          },
          terminate: (reason) => { reasons.push(reason) }
        }
      })
    }
  })
  const drop = await connect(t, server.url('/drop'))
  for (const dropped of [3, 6]) {
    t.equal(await drop.ask('go'), `true,true,true,true,false,false,false false ${dropped}`)
    t.equal(await drop.next(), 'four')
  }
  const warnings = server.logs.map(({ msg }) => msg)
  t.strictSame(warnings, ['the mailbox is full: infos are dropped'])
  const close = await connectAndSend(t, server.url('/close'), 'go')
  t.strictSame(await close.closed, { code: 1013, reason: '' })
  t.strictSame(close.received, [])
  drop.close()
  await drop.closed
  await server.app.close()
  const message =
    /^The mailbox is full: 4 infos wait, as many as `maxMailboxInfos` allows\. .*"drop"$/
  const error = { code: 'FST_WEBSOCK_MAILBOX_FULL', message }
  t.match(reasons, [{ type: 'error', code: 1013, error }, { type: 'remote' }])
  t.match(server.logs.at(-1), { err: error })
  t.strictSame(handled, { close: [], drop: [1, 2, 3, 4, 1, 2, 3, 4] })
})
