import { randomBytes } from 'node:crypto'
import type { Duplex } from 'node:stream'
import { TLSSocket } from 'node:tls'
import { setImmediate as turn } from 'node:timers/promises'
import type { Test } from 'tap'
import type WebSocket from 'ws'
import type { WebsocketOptions } from '../../../src/index.ts'
import { test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { closeFrame, connectRaw, connectRawTls, handshake, text } from '../../helpers/raw.ts'
import { askForReceipts } from '../../helpers/receipt-token.ts'
import { LONG } from '../../helpers/scale.ts'
import { HTTPS, startServer, type Teardown, type TestServer } from '../../helpers/server.ts'
import { pass, TOKEN } from '../../helpers/shutdown.ts'
import { until } from '../../helpers/until.ts'

/*
 * Ends a connection on every kind of stream, with peers that read, stall or flood. Time passes only
 * while a case waits for a timeout. `ending-matrix.test.ts` has all causes, on one kind of stream.
 */

const PEERS = ['reads', 'does not read', 'floods'] as const
/** The values are the modes that the test sends to the handler in its `work` message. */
const HANDLERS = {
  'is idle': 'idle', runs: 'return', 'returns a stop': 'stop', throws: 'throw', 'never returns': ''
}
const STREAMS = LONG
  ? ['TCP', 'TCP with receipts', 'TLS', 'permessage-deflate', 'injectWS'] as const
  : ['TCP', 'TCP with receipts', 'injectWS'] as const

interface Case {
  trigger: string
  peer: typeof PEERS[number]
  handler: keyof typeof HANDLERS
  stream: typeof STREAMS[number]
}

const TERMINATE_TIMEOUT_MS = 200

/** Messages shorter than the compression threshold of 1 KiB. */
const FILLING = Array.from({ length: 1000 }, () => 'y'.repeat(1000))

interface Trigger {
  readonly reason: object
  /** The code in the close frame that a reading peer gets. Undefined: no close frame. */
  readonly code?: number
  readonly options?: WebsocketOptions
  readonly isPossible?: (one: Case) => boolean
  readonly fire?: (peer: Peer, ws: any, app: TestServer['app']) => unknown
}

const gone = {
  reason: { type: 'remote', code: 1006, reason: '' },
  // After FIN or a reset the peer cannot send anything.
  isPossible: ({ peer, stream }: Case) =>
    peer !== 'floods' && (stream !== 'injectWS' || peer === 'reads')
}

const TRIGGERS: Readonly<Record<string, Trigger>> = {
  'the peer closes': {
    reason: { type: 'remote', code: 3001, reason: 'bye' }, code: 3001, fire: (peer) => peer.close()
  },
  'the peer sends FIN': { ...gone, fire: (peer) => peer.fin() },
  'the peer resets': { ...gone, fire: (peer) => peer.reset() },
  'the handler stops': {
    reason: { type: 'normal' },
    code: 1000,
    // The info waits for the running callback. A callback that stops is another row.
    isPossible: ({ handler }) => handler === 'is idle',
    fire: (_peer, ws) => ws.post('stop')
  },
  'the server drains': {
    reason: { type: 'shutdown' },
    code: 1012,
    fire: (_peer, _ws, app) => { void app.websock.drain({ timeoutMs: 60_000 }) }
  },
  'the peer is idle': {
    reason: { type: 'timeout' },
    code: 1000,
    options: { idleTimeoutMs: 2000 },
    // A running callback stops the clock, and a flooding peer is not idle.
    isPossible: ({ handler, peer }) => handler === 'is idle' && peer !== 'floods'
  },
  'the peer is dead': {
    reason: { type: 'timeout' },
    options: { heartbeatIntervalMs: 1000, heartbeatTimeoutMs: 1000 },
    // A stream of injectWS does not count the bytes that it has read.
    isPossible: ({ peer, stream }) => peer !== 'floods' && stream !== 'injectWS'
  },
  'the peer is slow': {
    reason: { type: 'error', code: 1013 },
    options: { maxBufferedBytes: 256 * 1024 },
    isPossible: ({ peer }) => peer === 'does not read',
    async fire (_peer, ws, app) {
      for (; !ws.signal.aborted; await turn()) app.websock.broadcast(ws.id, randomBytes(2 ** 16))
    }
  },
  'the rate limit is exceeded': {
    reason: { type: 'error', code: 1008 },
    code: 1008,
    options: { rateLimit: { messages: 20, intervalMs: 3_600_000 } },
    fire: (peer) => peer.send(Array.from({ length: 30 }, () => 'x'))
  }
}
const PATHS = Object.keys(TRIGGERS)

/** How a callback ends the connection, if nothing else has. */
const OWN_ENDINGS: Partial<Record<Case['handler'], Pick<Trigger, 'reason' | 'code'>>> = {
  'returns a stop': { reason: { type: 'normal' }, code: 4000 },
  throws: { reason: { type: 'error', code: 1011 }, code: 1011 }
}

/** A drain is only a plan. */
function reasonOf ({ trigger, handler }: Case): object | undefined {
  const own = trigger === 'the server drains' ? OWN_ENDINGS[handler] : undefined
  return (own ?? TRIGGERS[trigger])?.reason
}

/** In these cases, no close frame precedes the end of the running callback. */
function closeCodeOf ({ trigger, handler, stream }: Case): number | undefined {
  const isStillOpen = trigger === 'the peer sends FIN' ||
    (trigger === 'the server drains' && stream === 'TCP with receipts')
  return ((isStillOpen ? OWN_ENDINGS[handler] : undefined) ?? TRIGGERS[trigger])?.code
}

/** The record of one connection, from its handler and its socket. Times in ms. */
class Trace {
  readonly handled: string[] = []
  readonly reasons: object[] = []
  /** How many messages have reached `handleIn`. */
  begun = 0
  ws: any
  socket: Duplex | undefined
  release = (): void => {}
  abortedAt = 0
  terminatedAt = 0
}

type Peer = Record<'close' | 'fin' | 'reset' | 'stopReading' | 'flood', () => void> & {
  send: (messages: readonly string[]) => void
  closeCode: () => number | undefined
  /** The field `begun` of the final receipt. */
  begun: () => number | undefined
}

interface Running { server: TestServer, traces: Trace[] }

async function start (t: Teardown, stream: Case['stream']): Promise<Running> {
  const traces: Trace[] = []
  const server = await startServer(t, (app) => {
    for (const [i, { options }] of Object.values(TRIGGERS).entries()) {
      app.get(`/${i}`, {
        websocketOptions: {
          closeTimeoutMs: 300,
          terminateTimeoutMs: TERMINATE_TIMEOUT_MS,
          maxMessageBytes: 64 * 1024,
          maxBufferedBytes: 2 ** 28,
          compress: stream === 'permessage-deflate',
          ...options
        },
        websocketHandler: {
          init ({ query, request }, ws) {
            const trace = traces[Number((query as { n: string }).n)] as Trace
            trace.ws = ws
            trace.socket = request.raw.socket as Duplex | undefined
            ws.signal.addEventListener('abort', () => { trace.abortedAt = performance.now() })
            ws.subscribe(ws.id)
            return ws.push('ready', trace)
          },
          handleIn ({ data }, trace, ws) {
            const [word, mode] = String(data).split(' ')
            trace.begun++
            if (word === 'x') return
            trace.handled.push(String(word))
            if (word === 'fill') return ws.push(FILLING)
            if (word !== 'work' || mode === 'idle') return
            return new Promise<void>((resolve) => { trace.release = resolve }).then(() => {
              if (mode === 'stop') return ws.stop('normal', 4000)
              if (mode === 'throw') throw new Error('as planned')
              return ws.push('late')
            })
          },
          handleInfo: (_info, _life, ws) => ws.stop('normal'),
          terminate (reason, trace) {
            if (trace === undefined) return
            trace.terminatedAt = performance.now()
            trace.reasons.push(reason)
          }
        }
      })
    }
  }, { level: 'silent', ...stream === 'TLS' && { fastify: { https: HTTPS } as never } })
  return { server, traces }
}

function flood (socket: Duplex): void {
  if (socket.destroyed || socket.writableEnded) return
  // A copy, because the server unmasks in place what a stream of injectWS passes to it.
  if (socket.write(Buffer.from(BURST))) setImmediate(flood, socket)
  else socket.once('drain', () => flood(socket))
}
const BURST = Buffer.concat(Array.from({ length: 200 }, () => text('x')))

async function connect (
  t: Teardown, { app, port }: TestServer, { stream, peer }: Case, path: string
): Promise<Peer> {
  if (stream === 'injectWS') return await inject(t, app, path)
  const raw = stream === 'TLS' ? await connectRawTls(t, port) : await connectRaw(t, port)
  const { socket } = raw
  const deflates = stream === 'permessage-deflate'
  const hasReceipts = stream === 'TCP with receipts'
  const target = hasReceipts ? `${path}&${askForReceipts(t, TOKEN)}` : path
  raw.write(handshake(target, deflates ? { 'Sec-WebSocket-Extensions': stream } : {}))
  await raw.until((client) => client.frames().length === (hasReceipts ? 2 : 1))
  return {
    send: (messages) => { raw.write(Buffer.concat(messages.map(text))) },
    close: () => { raw.write(closeFrame(3001, 'bye')) },
    fin: () => { socket.end() },
    // Node cannot reset a TLS socket. TCP sends a reset when it is destroyed with unread bytes.
    reset: () => {
      if (socket instanceof TLSSocket || peer === 'does not read') socket.destroy()
      else socket.resetAndDestroy()
    },
    stopReading: () => { socket.pause() },
    flood: () => flood(socket),
    closeCode: () => raw.frames().find(({ opcode }) => opcode === 8)?.payload.readUInt16BE(),
    begun () {
      const last = String(raw.frames().findLast(({ opcode }) => opcode === 1)?.payload)
      return last.startsWith(TOKEN) ? JSON.parse(last.slice(TOKEN.length)).begun : undefined
    }
  }
}

async function inject (t: Teardown, app: TestServer['app'], path: string): Promise<Peer> {
  let closeCode: number | undefined
  const client = await app.injectWS(path, {}, {
    onInit: (ws) => {
      ws.on('error', () => {})
      ws.on('close', (code) => { if (code !== 1006) closeCode = code })
    }
  }) as unknown as WebSocket & { _socket: Duplex }
  t.teardown(() => client.terminate())
  return {
    send: (messages) => { for (const message of messages) client.send(message) },
    close: () => client.close(3001, 'bye'),
    fin: () => { client._socket.end() },
    reset: () => client.terminate(),
    stopReading: () => client.pause(),
    flood: () => flood(client._socket),
    closeCode: () => closeCode,
    begun: () => undefined
  }
}

async function perform (
  t: Test, clock: FrozenClock, { server, traces }: Running, one: Case
): Promise<void> {
  const label = `${one.trigger}, ${one.peer}; the handler ${one.handler}`
  const wait = (what: string, is: () => boolean) => until(is, `${label}: ${what}`)
  const passTimeUntil = (what: string, is: () => boolean) => until(async () => {
    if (!is()) await pass(clock, 100)
    return is()
  }, `${label}: ${what}`)
  const trigger = TRIGGERS[one.trigger] as Trigger
  const trace = new Trace()
  const path = `/${PATHS.indexOf(one.trigger)}?n=${traces.push(trace) - 1}`
  const peer = await connect(t, server, one, path)
  if (one.peer === 'does not read') {
    peer.stopReading()
    while (one.trigger !== 'the peer is slow' && trace.ws.bufferedBytes === 0) {
      const before = trace.handled.length
      peer.send(['fill'])
      await wait('no message is handled', () => trace.handled.length > before)
      await turn()
    }
  }
  trace.handled.length = 0
  peer.send([`work ${HANDLERS[one.handler]}`, 'm1', 'm2'])
  await wait('the message `work` is not handled', () => trace.handled.includes('work'))
  for (let i = 0; i < 5; i++) await turn()
  await trigger.fire?.(peer, trace.ws, server.app)
  if (one.peer === 'floods') peer.flood()
  const byThePeer = /closes|FIN|resets/.test(one.trigger)
  // After a close by the peer, the messages behind the callback delay this until they stall.
  await passTimeUntil('the signal is not aborted', () => trace.abortedAt > 0)
  const isDrain = one.trigger === 'the server drains'
  if (one.handler !== 'never returns') trace.release()
  const needsTime = one.handler === 'never returns' || isDrain
  const untilDone = needsTime ? passTimeUntil : wait
  await untilDone('terminate is not called', () => trace.reasons.length > 0)
  // A flooding peer may lose the close frame to a TCP reset.
  const code = one.peer === 'reads' ? closeCodeOf(one) : undefined
  if (code !== undefined) await wait('no close frame', () => peer.closeCode() !== undefined)
  await passTimeUntil('the socket is not closed', () => trace.socket?.closed !== false)
  // A second terminate, or a message that is handled after it, would happen now.
  for (let i = 0; i < 5; i++) await turn()
  t.match(trace.reasons, [reasonOf(one)], `${label}: reason`)
  t.equal(trace.reasons.length, 1, `${label}: terminate is called once`)
  const idle = one.handler === 'is idle'
  // A client with receipts gets its queue back instead.
  const keepsQueue = byThePeer || (isDrain && one.stream !== 'TCP with receipts')
  const rest = idle || (keepsQueue && one.handler === 'runs') ? ['m1', 'm2'] : []
  t.strictSame(trace.handled, ['work', ...rest], `${label}: handled`)
  // A drain waits for the running callback before it starts closing.
  const waits = one.handler === 'never returns' && !isDrain
  const minMs = waits ? TERMINATE_TIMEOUT_MS / (byThePeer ? 2 : 1) : 0
  t.ok(trace.terminatedAt - trace.abortedAt >= minMs, `${label}: terminate comes in time`)
  if (one.peer !== 'reads') return
  t.equal(peer.closeCode(), code, `${label}: code`)
  // No receipt can follow the peer's own close frame.
  const getsReceipt =
    one.stream === 'TCP with receipts' && code !== undefined && one.trigger !== 'the peer closes'
  t.equal(peer.begun(), getsReceipt ? trace.begun : undefined, `${label}: final receipt`)
}

function listCases (trigger: string, stream: Case['stream']): Case[] {
  const handlers = Object.keys(HANDLERS) as Array<Case['handler']>
  return PEERS
    .flatMap((peer) => handlers.map((handler): Case => ({ trigger, peer, handler, stream })))
    .filter((one) => TRIGGERS[trigger]?.isPossible?.(one) ?? true)
}

for (const stream of STREAMS) {
  for (const trigger of PATHS) {
    const cases = listCases(trigger, stream)
    if (cases.length === 0) continue
    test(`a close finishes with the right reason if ${trigger}: ${stream}`, async (t, clock) => {
      let running: Running | undefined
      for (const one of cases) {
        running ??= await start(t, stream)
        await perform(t, clock, running, one)
        if (trigger !== 'the server drains') continue
        // A drained server accepts no further connection.
        await clock.runUntilSettled(running.server.app.close())
        running = undefined
      }
    })
  }
}
