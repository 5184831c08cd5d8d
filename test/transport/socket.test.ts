import { duplexPair } from 'node:stream'
import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import t from 'tap'
import {
  binary, closeFrame, frame, handshake, openRaw, RawClient, text, wire
} from '../helpers/raw.ts'
import { echo, startRoute, type Teardown, type TestServer } from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'
import type { TerminateReason } from '../../src/index.ts'

t.setTimeout(180_000)

void t.test('after pause() the rest of the packet is handled', async (t) => {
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

void t.test('clients of injectWS get all answers in order', async (t) => {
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
  t.teardown(() => clientSide.destroy())
  return client
}

void t.test('streams that deliver within write() stay apart', async (t) => {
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

void t.test('messages of every size arrive in order from one result', async (t) => {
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

void t.test('slow readers get every byte, and others their echoes meanwhile', async (t) => {
  const frames = 1500
  // Content that differs for each connection and message.
  const content = (who: number, i: number) => Buffer.alloc(i * 7919 % 30_000, `${who}:${i};`)
  const server = await startRoute(t, {
    handleIn (message, _state, ws) {
      if (message.opcode !== 'text') return ws.push(message)
      ws.post([Number(message.data), 0])
    },
    handleInfo (info, _state, ws) {
      const [who, i] = info as [number, number]
      if (i + 3 < frames) ws.post([who, i + 3])
      return ws.push([content(who, i), content(who, i + 1).toString(), content(who, i + 2)])
    }
  }, { slowPeer: 'wait', maxBufferedBytes: 1024 * 1024 })
  const open = (n: number) => Promise.all(Array.from({ length: n }, () => openRaw(t, server.port)))
  const slow = await open(3)
  for (const [who, raw] of slow.entries()) {
    raw.socket.pause()
    raw.write(text(String(who)))
  }
  const others = await open(4)
  for (let round = 0; round < 60; round++) {
    // From round 20 on the buffers of the slow readers are full, and they read a little.
    for (const raw of slow) if (round > 20 && round % 4 === 0) raw.socket.read()
    await Promise.all(others.map(async (raw, n) => {
      const sent = [1, 2, 3].map((i) =>
        Buffer.alloc((round * 977 + n * 31 + i * 5003) % 20_000, `other ${n} ${round} ${i},`))
      raw.bytes = Buffer.alloc(0)
      raw.write(Buffer.concat(sent.map((payload) => frame(2, payload))))
      await raw.until((raw) => raw.frames().length === 3)
      const got = Buffer.concat(raw.frames().map(({ payload }) => payload))
      if (!got.equals(Buffer.concat(sent))) t.fail(`echo of ${n} in round ${round}`)
    }))
  }
  for (const [who, raw] of slow.entries()) {
    raw.socket.resume()
    await raw.until((raw) => raw.frames().length === frames)
    t.ok(raw.frames().every(({ opcode, payload }, i) =>
      opcode === (i % 3 === 1 ? 1 : 2) && payload.equals(content(who, i))))
  }
})

void t.test('a packet of messages is answered in one write', async (t) => {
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

interface Life {
  raw: RawClient
  socket: Socket
  readonly seen: string[]
  readonly ends: string[]
  resume: () => void
}

const describe = (reason: TerminateReason): string =>
  `${reason.type} ${'code' in reason ? reason.code : ''}`

/** The number of timers that keep the process alive. */
const countTimers = (): number =>
  process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length

/** A connection to an echo server that obeys `ruin` and `pause`, and answers `much` with 16 MiB. */
async function open (t: Teardown, { begin, ruin }: {
  begin?: (socket: Socket, ws: any) => void
  ruin?: (socket: Socket) => void
} = {}): Promise<Life> {
  const life = { seen: [], ends: [], resume: () => {} } as unknown as Life
  const server = await startRoute(t, {
    init ({ request }, ws) {
      life.socket = request.raw.socket
      life.resume = () => ws.resume()
      begin?.(life.socket, ws)
    },
    handleIn (message, _state, ws) {
      life.seen.push(String(message.data))
      if (message.data === 'ruin') ruin?.(life.socket)
      if (message.data === 'pause') ws.pause()
      return ws.push(message.data === 'much' ? randomBytes(2 ** 24) : message)
    },
    terminate (reason) { life.ends.push(describe(reason)) }
  }, { closeTimeoutMs: 60_000, maxBufferedBytes: 2 ** 28 }, {
    level: 'silent', fastify: { connectionTimeout: 3_600_000 }
  })
  life.raw = await openRaw(t, server.port)
  return life
}

const halves = (first: string, second: string): Buffer[] => [
  frame(1, first, { fin: false }), frame(0, second)
]

/** The sent frames, the messages that the handler gets, and the end. */
const CASES: Record<string, [frames: Buffer[], seen: string[], end: string]> = {
  'plain frames': [[text('a'), closeFrame(4000)], ['a'], 'remote 4000'],
  'fragments between': [
    [...halves('a', 'b'), text('c'), frame(9), closeFrame(4000)], ['ab', 'c'], 'remote 4000'
  ],
  'a wrong frame': [[text('a'), frame(3), text('b'), closeFrame(4000)], ['a'], 'error 1002'],
  'text that is not UTF-8': [[frame(1, Buffer.from([0xff])), closeFrame(4000)], [], 'error 1007'],
  'a close frame with an invalid code': [[closeFrame(999), closeFrame(4000)], [], 'error 1002'],
  'half of a frame': [[...halves('a', 'b'), text('half').subarray(0, 4)], ['ab'], 'remote 1006']
}

void t.test('what was read before a socket fails or is reset is handled', async (t) => {
  const before = countTimers()
  const ruins: Record<string, (socket: Socket) => void> = {
    destroyed: (socket) => { socket.destroy() },
    ended: (socket) => { socket.end() },
    'resumed and destroyed': (socket) => { socket.pause().resume().destroy() }
  }
  for (const [name, [frames, seen, end]] of Object.entries(CASES)) {
    for (const [ruined, ruin] of Object.entries(ruins)) {
      const life = await open(t, { ruin })
      life.raw.write(Buffer.concat([text('ruin'), ...frames]))
      await until(() => life.ends.length === 1, 'terminate is not called')
      t.strictSame([life.seen, life.ends], [['ruin', ...seen], [end]], `${ruined}, ${name}`)
    }
    const reset = await open(t)
    // Writing the echo of the first message fails.
    reset.raw.write(Buffer.concat([text('first'), ...frames])).socket.resetAndDestroy()
    await until(() => reset.ends.length === 1, 'terminate is not called')
    t.strictSame([reset.seen, reset.ends], [['first', ...seen], [end]], `reset, ${name}`)
    for (const resumes of [false, true]) {
      const life = await open(t, { begin: (_socket, ws) => ws.pause() })
      life.raw.write(Buffer.concat(frames))
      await until(() => life.socket.readableLength > 0, 'the bytes do not arrive')
      if (resumes) life.resume()
      life.socket.destroy()
      await until(() => life.ends.length === 1, 'terminate is not called')
      t.strictSame([life.seen, life.ends], [seen, [end]], `waiting in a paused socket, ${name}`)
    }
  }
  await until(() => countTimers() <= before, 'a timer of an ended connection is left')
})

void t.test('a FIN after a closing handshake is seen although the handler paused', async (t) => {
  const life = await open(t)
  life.raw.write(Buffer.concat([text('pause'), closeFrame(4000)]))
  await life.raw.until((raw) => raw.frames().length === 2)
  life.raw.write(text('late')).socket.end()
  await until(() => life.ends.length === 1, 'the FIN is not seen')
  t.strictSame(life.ends, ['remote 4000'])
})

void t.test('a peer that sends pings and does not read is cut off', async (t) => {
  const life = await open(t)
  life.raw.socket.pause()
  life.raw.write(text('much'))
  await until(() => life.socket.writableLength > 0, 'no bytes wait to be sent')
  // The pongs of three pings, in separate packets, may wait. Those of 1 100 pings may not.
  for (let i = 0; i < 3; i++) {
    const read = life.socket.bytesRead
    life.raw.write(frame(9, 'p'))
    await until(() => life.socket.bytesRead > read, 'the ping is not read')
  }
  t.strictSame(life.ends, [])
  life.raw.write(Buffer.concat(Array.from({ length: 1100 }, () => frame(9, 'p'))))
  await until(() => life.ends.length === 1, 'the peer is not cut off')
  t.strictSame(life.ends, ['error 1006'])
})

void t.test('a timeout and listeners that the application sets are kept', async (t) => {
  let read = 0
  const events: string[] = []
  const life = await open(t, {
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
    await life.raw.write(chunk).until((raw) => raw.frames().length > i)
  }
  t.equal(life.socket.timeout, 3_600_000)
  life.raw.socket.end()
  await until(() => life.ends.length === 1, 'terminate is not called')
  t.equal(read, Buffer.concat(chunks).length)
  await until(() => events.length === 3, 'FIN is not seen')
  t.strictSame([events, life.ends], [['data', 'end', 'end, once'], ['remote 1000']])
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

void t.test('a message for which there is no memory ends its connection only', async (t) => {
  const { raw, ends } = await open(t)
  const { allocUnsafeSlow } = Buffer
  t.teardown(() => { Buffer.allocUnsafeSlow = allocUnsafeSlow })
  Buffer.allocUnsafeSlow = () => { throw new RangeError('Array buffer allocation failed') }
  raw.write(binary(Buffer.alloc(1000)).subarray(0, 900))
  await raw.until(() => raw.frames().length > 0)
  Buffer.allocUnsafeSlow = allocUnsafeSlow
  t.strictSame([wire(raw), ends], [['close 1011'], ['error 1011']])
})
