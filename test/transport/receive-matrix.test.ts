// Crosses, at random, what can happen between a client's bytes and its handler. Whatever happens,
// messages keep their order, each is handled or counted, and memory stays within the limits.
import type { Duplex } from 'node:stream'
import type { Test } from 'tap'
import type { TerminateReason, WebsocketOptions } from '../../src/index.ts'
import { COMPRESSED, deflate } from '../helpers/compressed.ts'
import { test, type FrozenClock } from '../helpers/frozen-clock.ts'
import { connectManually, type ManualClient } from '../helpers/manual-link.ts'
import { KIB, MIB, usedMemory } from '../helpers/memory.ts'
import { FUZZ_SEED, pick, randomFrom } from '../helpers/random.ts'
import { closeFrame, frame } from '../helpers/raw.ts'
import { LONG } from '../helpers/scale.ts'
import { startRoute, type App } from '../helpers/server.ts'
import { gate, turns } from '../helpers/until.ts'

const MESSAGES = 40
const LARGE_BYTES = 256 * KIB
/** The limits allow three large messages, and the rest is noise. All would be over 7 MiB. */
const MAX_RETAINED = 3 * MIB

const HANDLERS = ['slow callback', 'slow init', 'async', 'sync'] as const
const PAUSES = ['none', 'ws.pause', 'rate limit'] as const
const CHUNK_BYTES = [100, 3000, Infinity]

interface Link {
  readonly app: App
  readonly client: ManualClient
  readonly socket: Duplex
  readonly ws: any
}

interface Ending {
  readonly start: (link: Link) => unknown
  readonly options?: WebsocketOptions
  /** Which messages reach the handler: all, those that were read, or no further ones. */
  readonly handles: 'all' | 'read' | 'started' | 'allowed'
  readonly reason: Partial<TerminateReason>
  /** The code of the server's close frame. */
  readonly code: number | undefined
}

const ALLOWED = 10

const ENDINGS: Record<string, Ending> = {
  'a close frame': {
    start: ({ client }) => client.send(closeFrame(4000)),
    handles: 'all',
    reason: { type: 'remote', code: 4000 },
    code: 4000
  },
  'a FIN': {
    start: ({ client }) => client.socket.end(),
    handles: 'all',
    reason: { type: 'remote', code: 1006 },
    code: undefined
  },
  'a reset': {
    start: ({ socket }) => socket.destroy(),
    handles: 'all',
    reason: { type: 'remote', code: 1006 },
    code: undefined
  },
  'ref.replace': {
    start: ({ ws }) => { void ws.ref.replace() },
    handles: 'read',
    reason: { type: 'remote', code: 1006 },
    code: 1008
  },
  'ws.close': {
    start: ({ ws }) => ws.close(4001),
    handles: 'started',
    reason: { type: 'normal' },
    code: 4001
  },
  'a shutdown with \'drop\'': {
    start: ({ app }) => { void app.websock.drain() },
    options: { shutdownMessages: 'drop' },
    handles: 'started',
    reason: { type: 'shutdown' },
    code: 1012
  },
  'a shutdown': {
    start: ({ app }) => { void app.websock.drain() },
    handles: 'all',
    reason: { type: 'shutdown' },
    code: 1012
  },
  'an exceeded rate limit': {
    start: () => {},
    options: { rateLimit: { messages: ALLOWED, intervalMs: 3_600_000, over: 'close' } },
    handles: 'allowed',
    reason: { type: 'error', code: 1008 },
    code: 1008
  }
}

const random = randomFrom(FUZZ_SEED)

for (let round = 0; round < (LONG ? 8 : 2); round++) {
  for (const [name, ending] of Object.entries(ENDINGS)) {
    const scenario = {
      // Each ending meets a slow handler, and compression, at least once.
      handler: pick(random, round === 0 ? HANDLERS.slice(0, 2) : HANDLERS),
      compress: round === 0 || random(4) > 0,
      pause: pick(random, PAUSES),
      chunkBytes: pick(random, CHUNK_BYTES)
    }
    const chunks = split(buildMessages(scenario.compress), scenario.chunkBytes)
    const title = `${name}, ${Object.entries(scenario).map((entry) => entry.join(': ')).join(', ')}`
    test(title, (t, clock) => run(t, clock, { ...scenario, ending, chunks }))
  }
}

interface Scenario {
  readonly handler: typeof HANDLERS[number]
  readonly compress: boolean
  readonly pause: typeof PAUSES[number]
  readonly ending: Ending
  readonly chunks: Buffer[]
}

async function run (t: Test, clock: FrozenClock, scenario: Scenario): Promise<void> {
  const { ending } = scenario
  const { link, handled, reasons, logs, release } = await start(t, scenario)
  const { app, client } = link

  const before = await usedMemory()
  for (const chunk of scenario.chunks) client.write(chunk)
  await turns()
  const whileOpen = await usedMemory() - before
  const started = handled.length
  const read = app.websock.stats().routes['/']!.messagesReceived

  await ending.start(link)
  await turns()
  const whileClosing = await usedMemory() - before
  t.ok(Math.max(whileOpen, whileClosing) < MAX_RETAINED, `retains ${whileOpen}, ${whileClosing}`)

  release()
  if (ending.code !== undefined) {
    await clock.runUntil(() => client.closeCode !== undefined)
    client.socket.end(closeFrame(client.closeCode))
  }
  await clock.runUntil(() => logs.some(({ msg }) => msg === 'websocket closed'))

  if (ending.handles === 'allowed') t.ok(handled.length <= ALLOWED, 'handles no more than allowed')
  else t.equal(handled.length, { all: MESSAGES, read, started }[ending.handles], 'handled')
  t.strictSame(handled, handled.map((_number, index) => index), 'order')
  const { messagesUnhandled = 0 } = logs.find(({ msg }) => msg === 'websocket closed')!
  t.equal(messagesUnhandled, MESSAGES - handled.length, 'unhandled')
  t.equal(reasons.length, 1)
  t.hasStrict(reasons[0], ending.reason)
  t.equal(client.closeCode, ending.code)
}

async function start (t: Test, { handler, compress, pause, ending }: Scenario) {
  const handled: number[] = []
  const reasons: TerminateReason[] = []
  const slow = gate()
  let server!: Pick<Link, 'socket' | 'ws'>
  const { app, logs } = await startRoute(t, {
    init ({ request }, ws) {
      server = { socket: request.raw.socket, ws }
      return handler === 'slow init' ? slow.opened : undefined
    },
    handleIn ({ data }, _state, ws) {
      handled.push(readNumber(data))
      if (pause === 'ws.pause' && handled.length === 1) ws.pause()
      if (handler === 'sync') return
      return handler === 'slow callback' ? slow.opened : Promise.resolve()
    },
    terminate (reason) { reasons.push(reason) }
  }, {
    compress,
    maxMessageBytes: LARGE_BYTES,
    maxMailboxBytes: LARGE_BYTES,
    maxMailboxLength: 16,
    ...pause === 'rate limit' && { rateLimit: { messages: 20, intervalMs: 100, over: 'wait' } },
    ...ending.options
  }, { level: 'info' })
  const client = await connectManually(t, app, { 'Sec-WebSocket-Extensions': 'permessage-deflate' })
  const release = (): void => {
    slow.open()
    // After a slow `init`, the pause is still to come.
    setImmediate(() => server.ws.resume())
  }
  return { link: { app, client, ...server }, handled, reasons, logs, release }
}

/** Text and binary messages, whole or in two fragments. Only compressed ones can be large. */
function buildMessages (compress: boolean): Buffer {
  const frames = Array.from({ length: MESSAGES }, (_none, number) => {
    const isCompressed = compress && random(10) > 0
    const content = contentOf(number, isCompressed && random(10) > 0 ? LARGE_BYTES : 200)
    const payload = isCompressed ? deflate(content) : Buffer.from(content)
    const opcode = pick(random, [1, 2])
    const rsv = isCompressed ? COMPRESSED : 0
    if (random(3) > 0) return [frame(opcode, payload, { rsv })]
    const at = random(payload.length)
    const first = frame(opcode, payload.subarray(0, at), { rsv, fin: false })
    return [first, frame(0, payload.subarray(at))]
  })
  return Buffer.concat(frames.flat())
}

function contentOf (number: number, bytes: number): string {
  return `${number}:${bytes}:`.padEnd(bytes, 'ab')
}

/** Returns the number of a message, or -1 if it is damaged. */
function readNumber (data: string | Uint8Array): number {
  const content = String(data)
  const [number = 0, bytes = 0] = content.split(':', 2).map(Number)
  return content === contentOf(number, bytes) ? number : -1
}

function split (bytes: Buffer, maxChunkBytes: number): Buffer[] {
  const chunks: Buffer[] = []
  for (let at = 0; at < bytes.length;) {
    const length = maxChunkBytes === Infinity ? bytes.length : 1 + random(maxChunkBytes)
    chunks.push(bytes.subarray(at, at + length))
    at += length
  }
  return chunks
}
