import { randomBytes } from 'node:crypto'
import http from 'node:http'
import type { Writable } from 'node:stream'
import { finished } from 'node:stream/promises'
import t, { type Test } from 'tap'
import * as ws from 'ws'
import { copyUnpooled } from '../../src/server/values/bytes.ts'
import { deflateMessage, inflateMessage } from '../../src/server/protocol/deflate.ts'
import { FrameParser, type FrameSink } from '../../src/server/protocol/frame-parser.ts'
import { GrowingBuffer } from '../../src/server/protocol/growing-buffer.ts'
import { unmask } from '../../src/server/protocol/unmask.ts'
import type { FrameOptions } from '../helpers/frames.ts'
import { encode } from '../helpers/fuzz.ts'
import { FUZZ_SEED, pick, randomFrom, type Random } from '../helpers/random.ts'
import { CAMPAIGN } from '../helpers/scale.ts'
import { VIOLATIONS } from '../hostile/violations.ts'

/** A sink that records its calls. */
class RecordingSink implements FrameSink {
  readonly limits
  readonly inflates: boolean
  readonly metered: boolean
  readonly calls: string[] = []
  readonly counted = { frames: 0, bytes: 0 }

  constructor ({ maxMessageBytes = 1000, inflates = false, metered = false } = {}) {
    this.limits = { maxMessageBytes }
    this.inflates = inflates
    this.metered = metered
  }

  applyRateLimit (frames: number, bytes: number): void {
    this.counted.frames += frames
    this.counted.bytes += bytes
  }

  readonly inflate = inflateMessage

  mustYield (): boolean { return false }

  receiveText (text: string, bytes: number): void { this.calls.push(`text ${text} ${bytes}`) }
  receiveBinary (data: Buffer): void { this.calls.push(`binary ${data.toString('hex')}`) }
  receiveControl (opcode: 'ping' | 'pong', data: Buffer): void {
    this.calls.push(`${opcode} ${data.toString()}`)
  }

  receiveClose (code: number, reason: string): void { this.calls.push(`close ${code} ${reason}`) }
  fail (code: number, problem: string): void { this.calls.push(`fail ${code} ${problem}`) }
}

const random = randomFrom(FUZZ_SEED)
const frame = (opcode: number, payload: string | Buffer, options: FrameOptions = {}): Buffer =>
  encode(random, opcode, Buffer.from(payload as string), { lengthBits: 7, ...options })

function parse (chunks: readonly Buffer[], options = {}): RecordingSink {
  const sink = new RecordingSink(options)
  const parser = new FrameParser(sink)
  for (const chunk of chunks) parser.push(Buffer.from(chunk))
  return sink
}

const STREAM = Buffer.concat([
  frame(1, 'hello'),
  frame(9, 'p'),
  frame(2, Buffer.from([1, 2, 3])),
  frame(1, 'grüße €'),
  frame(1, ''),
  frame(1, 'a', { fin: false }),
  frame(10, 'between'),
  frame(0, '', { fin: false }),
  frame(0, 'z'),
  frame(1, 'x'.repeat(300), { lengthBits: 16 }),
  frame(2, Buffer.alloc(200, 7), { lengthBits: 64 }),
  frame(1, Buffer.from([0xe2]), { fin: false }),
  frame(0, Buffer.from([0x82, 0xac])),
  frame(8, Buffer.concat([Buffer.from([0x0f, 0xa0]), Buffer.from('bye')])),
  frame(1, 'behind')
])
const CALLS = [
  'text hello 5',
  'ping p',
  'binary 010203',
  'text grüße € 11',
  'text  0',
  'pong between',
  'text az 2',
  `text ${'x'.repeat(300)} 300`,
  `binary ${'07'.repeat(200)}`,
  'text € 3',
  'close 4000 bye'
]

void t.test('parses the same frames however the stream is split into chunks', async (t) => {
  for (const size of [1, 2, 3, 5, 7, 13, 64, 100, STREAM.length]) {
    const chunks = Array.from({ length: Math.ceil(STREAM.length / size) }, (_none, i) =>
      STREAM.subarray(i * size, (i + 1) * size)
    )
    t.strictSame(parse(chunks).calls, CALLS, `pieces of ${size}`)
  }
  for (let cut = 0; cut <= STREAM.length; cut++) {
    const { calls } = parse([STREAM.subarray(0, cut), STREAM.subarray(cut)])
    if (JSON.stringify(calls) !== JSON.stringify(CALLS)) t.strictSame(calls, CALLS, `cut at ${cut}`)
  }
})

void t.test('reports each violation with its close code, however it is split', async (t) => {
  for (const { name, bytes, deflates: inflates, messages, code } of VIOLATIONS) {
    const options = { inflates, maxMessageBytes: 1024 * 1024 }
    for (const cut of [0, 1, 7, bytes.length >> 1, bytes.length - 1]) {
      const { calls } = parse([bytes.subarray(0, cut), bytes.subarray(cut)], options)
      const seen = calls.map((call) => /^fail \d+/.exec(call)?.[0] ?? call.split(' ')[1])
      t.strictSame(seen, [...messages, `fail ${code}`], `${name}, cut at ${cut}`)
    }
  }
})

void t.test('limits a message to 16,384 fragments', async (t) => {
  const first = frame(1, 'a', { fin: false })
  const rest = Array.from({ length: 16_383 }, () => frame(0, '', { fin: false }))
  t.strictSame(parse([first, ...rest.slice(1), frame(0, 'z')]).calls, ['text az 2'])
  t.match(parse([first, ...rest, frame(0, 'z')]).calls, [/^fail 1008/])
})

void t.test('allows one fragment per 64 bytes of a larger maxMessageBytes', async (t) => {
  const options = { maxMessageBytes: 20_000 * 64 }
  const empty = frame(0, '', { fin: false })
  const inFragments = (count: number): Buffer[] =>
    [frame(1, 'a', { fin: false }), Buffer.alloc((count - 2) * empty.length, empty), frame(0, 'z')]
  t.strictSame(parse(inFragments(20_000), options).calls, ['text az 2'])
  t.match(parse(inFragments(20_001), options).calls, [/^fail 1008/])
})

void t.test('a compressed payload may exceed the limit by the overhead of zlib', async (t) => {
  const announce = (length: bigint): readonly string[] =>
    parse([frame(2, '', { rsv: 4, length })], { inflates: true }).calls
  t.strictSame(announce(1010n), [])
  t.match(announce(1100n), [/^fail 1009/])
})

void t.test('compressed messages are inflated, whole and in fragments', async (t) => {
  const text = 'hello '.repeat(100)
  const deflated = deflateMessage(text, 15)
  const { calls } = parse(
    [
      frame(1, deflated, { rsv: 4 }),
      frame(1, deflated.subarray(0, 5), { rsv: 4, fin: false }),
      frame(9, 'p'),
      frame(0, deflated.subarray(5)),
      frame(1, 'plain'),
      frame(2, deflateMessage(Buffer.alloc(900, 1), 9), { rsv: 4 })
    ],
    { inflates: true }
  )
  t.strictSame(calls, [
    `text ${text} 600`,
    'ping p',
    `text ${text} 600`,
    'text plain 5',
    `binary ${'01'.repeat(900)}`
  ])
})

void t.test('counts each frame once for the rate limit', async (t) => {
  const whole = parse([STREAM], { metered: true })
  const frames = 14
  t.equal(whole.counted.frames, frames)
  const byByte = parse(Array.from(STREAM, (byte) => Buffer.from([byte])), { metered: true })
  t.equal(byByte.counted.frames, frames)
  t.ok(
    byByte.counted.bytes >= whole.counted.bytes &&
      byByte.counted.bytes < whole.counted.bytes + frames * 14,
    'only bytes of headers may be counted twice'
  )
})

void t.test('counts the bytes of a partial frame once, as they arrive', async (t) => {
  const long = frame(2, Buffer.alloc(900), { lengthBits: 16 })
  const [half, rest] = [long.subarray(0, 500), long.subarray(500)]
  t.equal(parse([half], { metered: true }).counted.bytes, 500)
  const next = frame(2, Buffer.alloc(100))
  t.equal(parse([half, Buffer.concat([rest, next])], { metered: true }).counted.bytes, 1000)
})

void t.test('rejects text above the string limit of V8, whatever the option says', async (t) => {
  const header = (opcode: number): Buffer => {
    const bytes = Buffer.from([0x80 | opcode, 0xff, 0, 0, 0, 0, 0, 0, 0, 0])
    bytes.writeBigUInt64BE(540_000_000n, 2)
    return bytes
  }
  const options = { maxMessageBytes: 2 ** 30 }
  t.match(parse([header(1)], options).calls, [/^fail 1009/])
  t.strictSame(parse([header(2)], options).calls, [], 'a binary message may be that long')
})

/** Returns the offset of the first byte that makes the text invalid UTF-8, or -1. */
function firstInvalid (bytes: Buffer): number {
  const decoder = new TextDecoder('utf-8', { fatal: true })
  return bytes.findIndex((_byte, at) => {
    try {
      decoder.decode(bytes.subarray(at, at + 1), { stream: true })
      return false
    } catch {
      return true
    }
  })
}

void t.test('rejects partial text at its first invalid UTF-8 byte', async (t) => {
  const pieces = [
    'a', 'é', '€', '😀', '\ud7ff', '\ue000', '\uffff', '\u{10ffff}',
    [0x80], [0xbf], [0xc0], [0xc1], [0xc3], [0xe0], [0xe0, 0x9f], [0xe2, 0x82], [0xed],
    [0xed, 0xa0], [0xf0], [0xf0, 0x8f], [0xf0, 0x9f, 0x98], [0xf4], [0xf4, 0x90], [0xf5], [0xff]
  ].map((piece) => Buffer.from(piece as string))
  let rejected = 0
  for (let run = 0; run < 3000; run++) {
    const from = run % 2 === 0 ? pieces : pieces.slice(0, 8)
    const text = Buffer.concat(Array.from({ length: 6 }, () => pick(random, from)))
    const invalid = firstInvalid(text)
    // One or two frames, without their last bytes. Each header has 6 bytes.
    const cut = run % 3 === 0 ? 0 : random(text.length)
    const first = cut === 0 ? Buffer.alloc(0) : frame(1, text.subarray(0, cut), { fin: false })
    const last = frame(cut === 0 ? 1 : 0, Buffer.concat([text.subarray(cut), Buffer.from('end')]))
    const expected = invalid === -1 ? -1 : invalid + (cut > 0 && invalid >= cut ? 12 : 6)
    const sink = new RecordingSink()
    const parser = new FrameParser(sink)
    const rejectedAt = Buffer.concat([first, last]).subarray(0, -3).findIndex((byte) => {
      parser.push(Buffer.from([byte]))
      return sink.calls.length > 0
    })
    if (rejectedAt !== expected || !/^(fail 1007.*)?$/.test(sink.calls.join())) {
      t.fail(`${text.toString('hex')}, cut at ${cut}: rejected at ${rejectedAt}, not ${expected}`)
    }
    rejected += sink.calls.length
  }
  t.ok(rejected > 500 && rejected < 2500, `${rejected} of 3,000 texts were invalid`)
})

void t.test('GrowingBuffer allocates at most twice the bytes received', async (t) => {
  const buffer = new GrowingBuffer()
  const piece = randomBytes(3)
  const capacity = (): number => buffer.view().buffer.byteLength
  for (let length = 3; length < 100_000; length += 3) {
    buffer.append(piece, 0, 3, 1_000_000)
    if (capacity() > Math.max(1024, length * 2 + 6)) {
      return t.fail(`${capacity()} bytes for ${length}`)
    }
  }
  t.equal(buffer.length, 99_999)
})

void t.test('GrowingBuffer never allocates more than the maximum length', async (t) => {
  const bounded = new GrowingBuffer()
  bounded.append(Buffer.alloc(600), 0, 600, 700)
  t.equal(bounded.view().buffer.byteLength, 700)
})

void t.test('a frame that spans chunks is assembled in one allocation', async (t) => {
  for (const [opcode, chunkBytes] of [[2, 65_536], [2, 1448], [1, 65_536], [1, 16_384]] as const) {
    const large = frame(opcode, 'x'.repeat(1_000_000), { lengthBits: 64 })
    const sink = new RecordingSink({ maxMessageBytes: 1_000_000 })
    t.strictSame(allocationsOf(t, split(large, chunkBytes), sink), [large.length])
    t.equal(sink.calls.length, 1)
  }
})

void t.test('a frame that is announced as large reserves at most twice its bytes', async (t) => {
  const large = frame(2, Buffer.alloc(1_000_000), { lengthBits: 64 })
  for (const received of [14, 15, 600, 5000, 70_000, 400_000]) {
    for (const chunkBytes of [7, 1023, 1024, 65_536]) {
      const chunks = split(large.subarray(0, received), chunkBytes)
      const sizes = allocationsOf(t, chunks, new RecordingSink({ maxMessageBytes: 1_000_000 }))
      t.ok(Math.max(0, ...sizes) <= Math.max(1024, received * 2), `${received} by ${chunkBytes}`)
    }
  }
})

void t.test('a partial frame survives the transfer of the message before it', async (t) => {
  const payload = Buffer.alloc(9000, 'abcdefg')
  const stream = Buffer.concat([frame(2, 'first'), frame(2, payload, { lengthBits: 16 })])
  const sink = new RecordingSink({ maxMessageBytes: 9000 })
  const parser = new FrameParser(sink)
  const shared = copyUnpooled(stream.subarray(0, 5000))
  parser.push(shared)
  structuredClone(shared.buffer, { transfer: [shared.buffer as ArrayBuffer] })
  parser.push(copyUnpooled(stream.subarray(5000)))
  t.strictSame(sink.calls.slice(1), [`binary ${payload.toString('hex')}`])
})

/** Splits bytes into chunks that have their own memory, as the reads of a socket do. */
function split (bytes: Buffer, chunkBytes: number): Buffer[] {
  return Array.from({ length: Math.ceil(bytes.length / chunkBytes) }, (_none, i) =>
    copyUnpooled(bytes.subarray(i * chunkBytes, (i + 1) * chunkBytes)))
}

/** Returns the sizes of the buffers that parsing the chunks allocates. */
function allocationsOf (t: Test, chunks: readonly Buffer[], sink: FrameSink): number[] {
  const parser = new FrameParser(sink)
  const allocations = t.capture(Buffer, 'allocUnsafeSlow', Buffer.allocUnsafeSlow)
  for (const chunk of chunks) parser.push(chunk)
  const sizes = allocations().map(({ args }) => args[0] as number)
  allocations.restore()
  return sizes
}

void t.test('unmasks every length and alignment, and detects non-ASCII bytes', checkUnmasking)

void t.test('unmasks without `http.websocketUnmask`, as on Bun and Deno', async (t) => {
  t.intercept(http as { websocketUnmask?: unknown }, 'websocketUnmask', { value: undefined })
  await checkUnmasking(t)
})

async function checkUnmasking (t: Test): Promise<void> {
  const key = [0x12, 0xfe, 0x80, 0x37]
  const lengths =
    [0, 1, 2, 3, 4, 5, 7, 95, 96, 97, 98, 99, 125, 256, 511, 512, 513, 1000, 4099, 65_535]
  for (const length of lengths) {
    for (let at = 0; at < 8; at++) {
      const plain = Buffer.from(Array.from({ length }, (_, i) => i % 128))
      // The bytes before and after must not change. The view does not begin where its memory
      // begins.
      const bytes = Buffer.alloc(length + 40, 0xaa).subarray(3)
      const from = at + 4
      bytes.set(key, at)
      for (const [i, byte] of plain.entries()) bytes[from + i] = byte ^ (key[i % 4] as number)
      const masked = Buffer.from(bytes)
      t.equal(unmask(bytes, from, from + length), true)
      if (!bytes.subarray(from, from + length).equals(plain)) {
        t.fail(`${length} bytes at ${at} are unmasked wrongly`)
      }
      unmask(bytes, from, from + length)
      if (!bytes.equals(masked)) {
        t.fail(`${length} bytes at ${at} are not restored by a second unmask`)
      }
      // One byte that is not ASCII, at each place.
      for (const i of length < 300 ? plain.keys() : [0, 1, length >> 1, length - 2, length - 1]) {
        bytes.set(masked)
        bytes[from + i] = (masked[from + i] as number) ^ 0x80
        if (unmask(bytes, from, from + length)) {
          t.fail(`${length} bytes at ${at}, not ASCII at ${i}`)
        }
      }
    }
  }
}

void t.test('skipPartialData drops one message, wherever the stream is cut', async (t) => {
  const stream = Buffer.concat([
    frame(1, 'é'.repeat(100)),
    frame(1, Buffer.from('grü').subarray(0, 3), { fin: false }),
    frame(9, 'ping'),
    frame(0, Buffer.from('üße').subarray(1), { fin: false }),
    frame(0, ' €'),
    frame(2, 'binary'),
    frame(8, Buffer.from([3, 232]))
  ])
  const all = parse([stream]).calls
  const isMessage = (call: string): boolean => /^(text|binary)/.test(call)
  for (let step = 1; step < stream.length; step++) {
    const sink = new RecordingSink()
    const parser = new FrameParser(sink)
    let skipped = 0
    for (let at = 0; at < stream.length; at += step) {
      parser.push(Buffer.from(stream.subarray(at, at + step)))
      if (parser.skipPartialData()) skipped++
    }
    const missing = all.filter((call) => !sink.calls.includes(call))
    t.strictSame(
      [sink.calls.length, missing.filter(isMessage).length], [all.length - skipped, skipped]
    )
  }
})

void t.test('large messages in random chunks give the same results as with ws', async (t) => {
  const trials = Number(process.env.DIFFERENTIAL_TRIALS ?? (CAMPAIGN ? 2000 : 100))
  const random = randomFrom(FUZZ_SEED)
  let rejected = 0
  for (let trial = 0; trial < trials; trial++) {
    const stream = Buffer.concat(Array.from({ length: 3 }, () => buildLargeMessage(random)).flat())
    const sink = new RecordingSink({ maxMessageBytes: 1_000_000, metered: random(2) === 0 })
    const parser = new FrameParser(sink)
    for (let at = 0, end = 0; at < stream.length; at = end) {
      end = at + 1 + random(pick(random, [3, 16, 1500, 4000, 65_536, 65_536]))
      parser.push(copyUnpooled(stream.subarray(at, end)))
    }
    const calls = sink.calls.map((call) => /^fail \d+/.exec(call)?.[0] ?? call)
    if (calls.join() !== (await parseWithWs(stream)).join()) t.fail(`trial ${trial} differs`)
    if (parser.stopped) rejected++
  }
  t.ok(rejected > 0 && rejected < trials / 2, `${rejected} of ${trials} streams were invalid`)
})

/** Returns the frames of a message of up to 200 kB. One text in ten has a random byte in it. */
function buildLargeMessage (random: Random): Buffer[] {
  const opcode = 1 + random(2)
  const pattern = pick(random, ['abcdefg', 'abcdefg', 'a é € 😀', '€', '😀.'])
  const bytes = random(pick(random, [600, 5000, 70_000, 200_000]))
  const payload = Buffer.from(pattern.repeat(bytes / Buffer.byteLength(pattern)))
  if (random(10) === 0) payload[random(payload.length)] = random(256)
  if (random(3) > 0) return [encode(random, opcode, payload)]
  const cut = random(payload.length)
  return [
    encode(random, opcode, payload.subarray(0, cut), { fin: false }),
    encode(random, 0, payload.subarray(cut))
  ]
}

/** Returns what the parser of ws makes of a stream, in the words of a `RecordingSink`. */
async function parseWithWs (stream: Buffer): Promise<string[]> {
  // @types/ws lacks this export.
  const { Receiver } = ws as unknown as { Receiver: new (options: object) => Writable }
  const sink = new RecordingSink()
  const receiver = new Receiver({ isServer: true }).on('message', (data: Buffer, isBinary) => {
    if (isBinary) sink.receiveBinary(data)
    else sink.receiveText(data.toString(), data.length)
  })
  try {
    await finished(receiver.end(stream))
  } catch (error) {
    if ((error as { code?: string }).code !== 'WS_ERR_INVALID_UTF8') throw error
    sink.calls.push('fail 1007')
  }
  return sink.calls
}
