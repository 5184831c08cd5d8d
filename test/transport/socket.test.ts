import { duplexPair } from 'node:stream'
import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import t from 'tap'
import { disableTurns } from '../helpers/one-turn.ts'
import {
  binary, closeFrame, frame, handshake, openRaw, RawClient, text, wire
} from '../helpers/raw.ts'
import { echo, startRoute, type Teardown, type TestServer } from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'
import type { TerminateReason } from '../../src/index.ts'

t.setTimeout(180_000)

void t.test('ws.pause still delivers the complete frames of the current read', async (t) => {
  let resume = (): void => {}
  const server = await startRoute(t, {
    handleIn (message, _state, ws) {
      if (message.data === 'pause') {
        ws.pause()
        resume = () => ws.resume()
      }
      return ws.push(message)
    }
  })
  const raw = await openRaw(t, server.port)
  const half = text('halved')
  raw.write(Buffer.concat([text('a'), text('pause'), text('b'), half.subarray(0, 4)]))
  await raw.until((raw) => wire(raw).includes('text b'))
  raw.write(Buffer.concat([half.subarray(4), text('c')]))
  await turns()
  t.strictSame(wire(raw), ['text a', 'text pause', 'text b'])
  resume()
  await raw.until((raw) => wire(raw).includes('text c'))
  t.strictSame(wire(raw), ['text a', 'text pause', 'text b', 'text halved', 'text c'])
})

void t.test('injectWS clients receive all responses in order', async (t) => {
  const server = await startRoute(t, {
    handleIn: ({ data }, _state, ws) => ws.push([data, `${String(data).length}`])
  })
  await Promise.all([0, 1].map(async (n) => {
    const socket = await server.app.injectWS('/')
    const sent = [
      `${n} first`, ...Array.from({ length: 50 }, (_none, i) => `${n} from within ${i}`.repeat(i))
    ]
    const got: string[] = []
    socket.on('message', (data: Buffer) => {
      if (got.push(data.toString()) === 2) for (const one of sent.slice(1)) socket.send(one)
    })
    socket.send(sent[0] as string)
    await until(() => got.length === 102, 'not all messages are answered')
    t.strictSame(got, sent.flatMap((message) => [message, String(message.length)]))
    socket.terminate()
  }))
})

/** Connects through an in-memory stream, which delivers data synchronously during `write`. */
async function openInMemory (t: Teardown, { app }: TestServer): Promise<RawClient> {
  const [clientSide, serverSide] = duplexPair()
  const client = new RawClient(clientSide as never)
  app.server.emit('connection', serverSide)
  client.write(handshake('/'))
  await until(() => client.size > 0, 'the 101 arrives')
  // Destroying one side of the pair does not close the other.
  t.teardown(() => {
    clientSide.destroy()
    serverSide.destroy()
  })
  return client
}

void t.test('synchronous streams never receive data of other connections', async (t) => {
  const server = await startRoute(t, echo)
  const a = await openInMemory(t, server)
  const b = await openInMemory(t, server)
  let left = 3
  a.socket.on('data', () => {
    if (left-- > 0) a.write(Buffer.concat([text('secret'), frame(9, 'p'), text('of a')]))
  })
  a.write(text('one'))
  b.write(text('two'))
  await turns()
  t.strictSame(wire(b), ['text two'])
  t.equal(wire(a)[0], 'text one')
  const expected = ['pong p', 'text of a', 'text secret'].flatMap((one) => [one, one, one])
  t.strictSame(wire(a).slice(1).toSorted(), expected)
})

void t.test('a synchronous stream cannot interleave a response with a large frame', async (t) => {
  const server = await startRoute(t, { ...echo, init: (_args, ws) => ws.subscribe('all') })
  const client = await openInMemory(t, server)
  await turns()
  const large = 'x'.repeat(200_000)
  client.socket.once('data', () => client.write(text('meanwhile')))
  server.app.websock.broadcast('all', large)
  await turns()
  t.ok(wire(client)[0] === `text ${large}`, 'the large frame is intact')
  t.equal(wire(client)[1], 'text meanwhile')
})

void t.test('one result delivers messages of every size in order', async (t) => {
  const sizes = [
    0, 1, 125, 126, 127, 21_841, 21_842, 21_843, 1, 65_521, 65_525, 65_526, 65_527, 2, 65_535,
    65_536, 3, 65_537, 200_000, 4, 1_000_000, 5
  ]
  const list = sizes.flatMap((size, i) => [
    'x'.repeat(size), 'ü'.repeat(size >> 1), '€\ud800'.repeat(size / 6), Buffer.alloc(size, i + 1)
  ])
  const server = await startRoute(t, {
    handleIn: (_message, _state, ws) => ws.push(list)
  }, { maxBufferedBytes: 2 ** 30 })
  const raw = await openRaw(t, server.port)
  raw.write(Buffer.concat([text('go'), text('go'), closeFrame(1000)]))
  await raw.ended
  const got = raw.frames().slice(0, -1)
  t.equal(got.length, list.length * 2)
  t.ok(got.every(({ opcode, payload }, i) => {
    const wanted = list[i % list.length] as string | Buffer
    return opcode === (typeof wanted === 'string' ? 1 : 2) &&
      payload.equals(Buffer.from(wanted as string))
  }))
})

void t.test('responses to the messages of one read are coalesced into one write', async (t) => {
  disableTurns(t)
  let writes = 0
  const server = await startRoute(t, {
    init ({ request }) {
      const { socket } = request.raw
      const write = socket.write.bind(socket)
      socket.write = ((...args: Parameters<typeof write>) => {
        writes++
        return write(...args)
      }) as never
    },
    handleIn: (message, _state, ws) => ws.push(message)
  })
  const raw = await openRaw(t, server.port)
  const messages = Array.from({ length: 20 }, (_none, i) => `${i}`)
  raw.write(Buffer.concat(messages.map(text)))
  await raw.until((raw) => raw.frames().length === 20)
  t.strictSame(wire(raw), messages.map((message) => `text ${message}`))
  t.equal(writes, 1)
})

/** Both sides of one connection, and what its handler has observed. */
interface Probe {
  raw: RawClient
  socket: Socket
  readonly seen: string[]
  readonly ends: string[]
  resume: () => void
}

const describeReason = (reason: TerminateReason): string =>
  `${reason.type} ${'code' in reason ? reason.code : ''}`

/** The number of timers that keep the process alive. */
const countTimers = (): number =>
  process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length

/**
 * Connects to an echo server that knows three commands: `break` calls `breakSocket`, `pause` pauses
 * reading, and `much` responds with 16 MiB.
 */
async function open (t: Teardown, { begin, breakSocket }: {
  begin?: (socket: Socket, ws: any) => void
  breakSocket?: (socket: Socket) => void
} = {}): Promise<Probe> {
  const probe = { seen: [], ends: [], resume: () => {} } as unknown as Probe
  const server = await startRoute(t, {
    init ({ request }, ws) {
      probe.socket = request.raw.socket
      probe.resume = () => ws.resume()
      begin?.(probe.socket, ws)
    },
    handleIn (message, _state, ws) {
      probe.seen.push(String(message.data))
      if (message.data === 'break') breakSocket?.(probe.socket)
      if (message.data === 'pause') ws.pause()
      return ws.push(message.data === 'much' ? randomBytes(2 ** 24) : message)
    },
    terminate (reason) { probe.ends.push(describeReason(reason)) }
  }, { closeTimeoutMs: 60_000, maxBufferedBytes: 2 ** 28 }, {
    level: 'silent', fastify: { connectionTimeout: 3_600_000 }
  })
  probe.raw = await openRaw(t, server.port)
  return probe
}

const halves = (first: string, second: string): Buffer[] => [
  frame(1, first, { fin: false }), frame(0, second)
]

/** The frames that the client sends, the messages that the handler sees, and the close reason. */
const CASES: Record<string, [frames: Buffer[], seen: string[], end: string]> = {
  'plain frames': [[text('a'), closeFrame(4000)], ['a'], 'remote 4000'],
  'fragments between': [
    [...halves('a', 'b'), text('c'), frame(9), closeFrame(4000)], ['ab', 'c'], 'remote 4000'
  ],
  'a reserved opcode': [[text('a'), frame(3), text('b'), closeFrame(4000)], ['a'], 'error 1002'],
  'text that is not UTF-8': [[frame(1, Buffer.from([0xff])), closeFrame(4000)], [], 'error 1007'],
  'a close frame with an invalid code': [[closeFrame(999), closeFrame(4000)], [], 'error 1002'],
  'half of a frame': [[...halves('a', 'b'), text('half').subarray(0, 4)], ['ab'], 'remote 1006']
}

const SOCKET_FAILURES: Record<string, (socket: Socket) => void> = {
  destroyed: (socket) => { socket.destroy() },
  ended: (socket) => { socket.end() },
  'resumed and destroyed': (socket) => { socket.pause().resume().destroy() }
}

for (const [failure, breakSocket] of Object.entries(SOCKET_FAILURES)) {
  void t.test(`handles the rest of a read after the socket is ${failure}`, async (t) => {
    const timersBefore = countTimers()
    for (const [name, [frames, seen, end]] of Object.entries(CASES)) {
      const probe = await open(t, { breakSocket })
      probe.raw.write(Buffer.concat([text('break'), ...frames]))
      await until(() => probe.ends.length === 1, 'terminate is called')
      t.strictSame([probe.seen, probe.ends], [['break', ...seen], [end]], name)
    }
    await until(() => countTimers() <= timersBefore, 'no timer is left')
  })
}

void t.test('handles the frames that arrived before a TCP reset', async (t) => {
  const timersBefore = countTimers()
  for (const [name, [frames, seen, end]] of Object.entries(CASES)) {
    const probe = await open(t)
    // Writing the echo of the first message fails.
    probe.raw.write(Buffer.concat([text('first'), ...frames])).socket.resetAndDestroy()
    await until(() => probe.ends.length === 1, 'terminate is called')
    t.strictSame([probe.seen, probe.ends], [['first', ...seen], [end]], name)
  }
  await until(() => countTimers() <= timersBefore, 'no timer is left')
})

for (const state of ['paused', 'just resumed']) {
  void t.test(`handles buffered frames when a ${state} socket is destroyed`, async (t) => {
    const timersBefore = countTimers()
    for (const [name, [frames, seen, end]] of Object.entries(CASES)) {
      const probe = await open(t, { begin: (_socket, ws) => ws.pause() })
      probe.raw.write(Buffer.concat(frames))
      await until(() => probe.socket.readableLength > 0, 'the bytes arrive')
      if (state === 'just resumed') probe.resume()
      probe.socket.destroy()
      await until(() => probe.ends.length === 1, 'terminate is called')
      t.strictSame([probe.seen, probe.ends], [seen, [end]], name)
    }
    await until(() => countTimers() <= timersBefore, 'no timer is left')
  })
}

void t.test('a FIN after the closing handshake is seen while reading is paused', async (t) => {
  const probe = await open(t)
  probe.raw.write(Buffer.concat([text('pause'), closeFrame(4000)]))
  await probe.raw.until((raw) => raw.frames().length === 2)
  probe.raw.write(text('late')).socket.end()
  await until(() => probe.ends.length === 1, 'the FIN is not seen')
  t.strictSame(probe.ends, ['remote 4000'])
})

void t.test('a peer that sends pings without reading the pongs is disconnected', async (t) => {
  const probe = await open(t)
  probe.raw.socket.pause()
  probe.raw.write(text('much'))
  await until(() => probe.socket.writableLength > 0, 'no bytes wait to be sent')
  // Three unread pongs are tolerated, but 1,100 are not.
  for (let i = 0; i < 3; i++) {
    const read = probe.socket.bytesRead
    probe.raw.write(frame(9, 'p'))
    await until(() => probe.socket.bytesRead > read, 'the ping is not read')
  }
  t.strictSame(probe.ends, [])
  probe.raw.write(Buffer.concat(Array.from({ length: 1100 }, () => frame(9, 'p'))))
  await until(() => probe.ends.length === 1, 'the peer is not cut off')
  t.strictSame(probe.ends, ['error 1006'])
})

void t.test('keeps the socket timeout and listeners that the application sets', async (t) => {
  let read = 0
  const events: string[] = []
  const probe = await open(t, {
    begin (socket) {
      // The timeout of the HTTP server has been removed.
      t.equal(socket.timeout, 0)
      socket.setTimeout(3_600_000)
      socket.on('data', (chunk) => { read += chunk.length }).on('end', () => events.push('end'))
      socket.once('data', () => events.push('data')).once('end', () => events.push('end, once'))
    }
  })
  const chunks = [
    text('a'), Buffer.concat(halves('b', 'c')), text('d'),
    Buffer.concat([text('e'), ...halves('f', 'g'), closeFrame(1000)])
  ]
  for (const [i, chunk] of chunks.entries()) {
    await probe.raw.write(chunk).until((raw) => raw.frames().length > i)
  }
  t.equal(probe.socket.timeout, 3_600_000)
  probe.raw.socket.end()
  await until(() => probe.ends.length === 1, 'terminate is not called')
  t.equal(read, Buffer.concat(chunks).length)
  await until(() => events.length === 3, 'FIN is not seen')
  t.strictSame([events, probe.ends], [['data', 'end', 'end, once'], ['remote 1000']])
})

void t.test('the server ends its side once, however the peer ends', async (t) => {
  const ended: string[] = []
  const server = await startRoute(t, { ...echo, terminate: ({ type }) => { ended.push(type) } })
  server.app.server.on('connection', (socket: Socket) => {
    const end = socket.end
    socket.end = function (...args: unknown[]) {
      ended.push('end')
      return end.apply(this, args as never)
    }
  })
  for (const first of [text('a'), Buffer.concat([frame(1, 'a', { fin: false }), frame(0)])]) {
    for (const last of [closeFrame(1000), closeFrame(), text('no close frame')]) {
      ended.length = 0
      const raw = await openRaw(t, server.port, { allowHalfOpen: true })
      raw.write(Buffer.concat([first, last]))
      await raw.until((raw) => raw.frames().length === 2)
      // Frames after a close frame do not delay the end.
      for (let i = 0; i < 4 && wire(raw)[1]?.startsWith('close'); i++) {
        raw.write(text('late'))
        await turns()
      }
      raw.socket.end()
      await raw.ended
      await until(() => ended.includes('remote'), 'terminate is not called')
      t.strictSame(ended.toSorted(), ['end', 'remote'])
    }
  }
  t.strictSame(server.logs, [])
})

void t.test('a failed allocation closes only the affected connection, with 1011', async (t) => {
  const { raw, ends } = await open(t)
  const { allocUnsafeSlow } = Buffer
  t.teardown(() => { Buffer.allocUnsafeSlow = allocUnsafeSlow })
  Buffer.allocUnsafeSlow = () => { throw new RangeError('Array buffer allocation failed') }
  raw.write(binary(Buffer.alloc(1000)).subarray(0, 900))
  await raw.until(() => raw.frames().length > 0)
  Buffer.allocUnsafeSlow = allocUnsafeSlow
  t.strictSame([wire(raw), ends], [['close 1011'], ['error 1011']])
})
