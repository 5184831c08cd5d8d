import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { constants, inflateRawSync } from 'node:zlib'
import type { TerminateReason } from '../../../src/index.ts'
import type { ServerFrame } from '../../helpers/frames.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { binary, closeFrame, frame, handshake, text, type RawClient } from '../../helpers/raw.ts'
import { startRoute, type App, type Handler, type Teardown } from '../../helpers/server.ts'
import { connectSlowly } from './slow-link.ts'

/** Takes 1.5 s over the slow link, which is longer than every timeout. */
const BYTES = randomBytes(1_500_000)
const PARTS = Array.from({ length: 150 }, (_none, i) => BYTES.subarray(i * 1e4, (i + 1) * 1e4))
const LIMITS = {
  heartbeatIntervalMs: 500,
  heartbeatTimeoutMs: 500,
  idleTimeoutMs: 1000,
  initTimeoutMs: 500,
  closeTimeoutMs: 500,
  maxMessageBytes: 2_000_000,
  maxBufferedBytes: 100_000
}

const OPCODES = { text: 1, binary: 2, close: 8, ping: 9, pong: 10 }

/**
 * Connects a client that answers pings and close frames. A ws client would decompress in the thread
 * pool, which takes real time.
 */
function open (t: Teardown, app: App): RawClient {
  const client = connectSlowly(t, app)
  let answered = 0
  client.socket.on('data', () => {
    const frames = client.frames()
    for (const { opcode, payload } of frames.slice(answered)) {
      if (opcode === OPCODES.ping) client.write(frame(OPCODES.pong, payload))
      if (opcode === OPCODES.close) client.socket.end(closeFrame(1000))
    }
    answered = frames.length
  })
  return client.write(handshake('/', { 'Sec-WebSocket-Extensions': 'permessage-deflate' }))
}

function framesOf (client: RawClient, kind: keyof typeof OPCODES): ServerFrame[] {
  return client.frames().filter(({ opcode }) => opcode === OPCODES[kind])
}

function textsOf (client: RawClient): string[] {
  return framesOf(client, 'text').map(({ payload }) => payload.toString())
}

/** Joins the binary messages that a client has received. */
function bytesOf (client: RawClient): Buffer {
  return Buffer.concat(framesOf(client, 'binary').map(({ compressed, payload }) =>
    compressed ? inflateRawSync(payload, { finishFlush: constants.Z_SYNC_FLUSH }) : payload))
}

function hasEnded ({ socket }: RawClient): boolean { return socket.readableEnded }

const sendParts: Handler['init'] = async (_args, ws) => {
  for (const part of PARTS) {
    ws.send(part)
    await ws.drained()
  }
}

const DOWNLOADS: Record<string, [messages: number, handler: Handler]> = {
  'one large message': [1, { init: (_args, ws) => ws.push(BYTES) }],
  'a stream': [PARTS.length, { init: sendParts }]
}

for (const slowPeer of ['close', 'drop', 'wait'] as const) {
  for (const compress of [false, true]) {
    const options = { ...LIMITS, slowPeer, compress }
    const suffix = `slowPeer ${slowPeer}, compress ${compress}`

    for (const [name, [messages, handler]] of Object.entries(DOWNLOADS)) {
      test(`${name} does not time out: ${suffix}`, async (t, clock) => {
        const { app } = await startRoute(t, handler, options)
        const client = open(t, app)
        const isComplete = (): boolean => framesOf(client, 'binary').length === messages
        await clock.runUntil(() => isComplete() || hasEnded(client))
        t.ok(bytesOf(client).equals(BYTES), 'all bytes arrive')
        t.equal(app.websock.stats().routes['/']?.connections.open, 1, 'the connection stays open')
      })
    }

    test(`a list does not time out, nor do later broadcasts: ${suffix}`, async (t, clock) => {
      const { app } = await startRoute(t, {
        init (_args, ws) {
          ws.subscribe('ticks')
          return ws.push(PARTS)
        }
      }, options)
      const ticks = setInterval(() => app.websock.broadcast('ticks', 'tick'), 50)
      t.teardown(() => clearInterval(ticks))
      const client = open(t, app)
      await clock.runUntil(() => textsOf(client).length >= 100 || hasEnded(client))
      t.ok(bytesOf(client).equals(BYTES), 'all bytes arrive')
      t.equal(client.frames()[PARTS.length - 1]?.opcode, OPCODES.binary, 'no tick interrupts them')
      t.strictSame(textsOf(client).slice(0, 100), Array(100).fill('tick'), 'receiving is activity')
    })

    test(`an upload does not time out: ${suffix}`, async (t, clock) => {
      const { app } = await startRoute(t, {
        handleIn: ({ data }, _state, ws) => ws.push(`${data.length}`)
      }, options)
      const client = open(t, app)
      await clock.runUntil(() => client.status === 101)
      client.write(binary(BYTES))
      await clock.runUntil(() => textsOf(client).length > 0 || hasEnded(client))
      t.strictSame(textsOf(client), ['1500000'])
    })

    test(`the last messages before our close do not time out: ${suffix}`, async (t, clock) => {
      const { app } = await startRoute(t, {
        init: (_args, ws) => ws.stop('normal', 4000, PARTS)
      }, options)
      const client = open(t, app)
      await clock.runUntil(() => hasEnded(client))
      t.ok(bytesOf(client).equals(BYTES), 'all bytes arrive')
      t.strictSame(framesOf(client, 'close').map(({ payload }) => payload.readUInt16BE()), [4000])
    })
  }

  test(`a stuck peer times out: slowPeer ${slowPeer}`, async (t, clock) => {
    const reasons: TerminateReason[] = []
    const { app } = await startRoute(t, {
      init: (_args, ws) => ws.push([BYTES, BYTES]),
      terminate: (reason) => { reasons.push(reason) }
    }, { ...LIMITS, slowPeer })
    open(t, app).socket.pause()
    await clock.runUntil(() => reasons.length > 0)
    t.strictSame(reasons, [{ type: 'timeout' }])
  })
}

test('init does not time out while the peer reads', async (t, clock) => {
  // The link takes a chunk of the message only every 60 ms or more.
  const { app, logs } = await startRoute(t, {
    async init (_args, ws) {
      ws.send(BYTES)
      await ws.drained()
      return ws.push('end')
    }
  }, { initTimeoutMs: 10, maxBufferedBytes: LIMITS.maxBufferedBytes })
  const client = open(t, app)
  await clock.runUntil(() => textsOf(client).length > 0 || hasEnded(client))
  t.strictSame(textsOf(client), ['end'])
  t.strictSame(logs, [])
})

test('closeTimeoutMs applies after a FIN even if the handler keeps sending', async (t, clock) => {
  const { app, logs } = await startRoute(t, {
    async handleIn (_message, _state, ws) {
      // The peer still receives these when it sends its FIN.
      for (const part of PARTS.slice(0, 9)) ws.send(part)
      await once(ws.signal, 'abort')
      while (ws.send(PARTS[0] as Buffer)) await ws.drained()
    }
  }, { ...LIMITS, terminateTimeoutMs: 10_000 })
  const client = connectSlowly(t, app).write(handshake('/')).write(text('go'))
  await clock.runUntil(() => client.status === 101)
  client.socket.end()
  await clock.runUntil(() => hasEnded(client))
  await clock.runUntilSettled(app.close())
  t.strictSame(logs, [], 'the callback could send no more within terminateTimeoutMs')
  t.ok(client.size > 10_000, 'it has sent something')
})
