import type { Script } from './differential.ts'
import { frame, type FrameOptions } from './frames.ts'
import { pick, type Random } from './random.ts'
import { handshake } from './raw.ts'

/** Builds a random script of unusual frames, split into arbitrary TCP chunks. */
export function buildScript (random: Random, tls = false): Script {
  const small = random(3) === 0
  const rough = tls
    ? undefined
    : pick(random, [
      undefined, undefined, undefined, undefined, undefined, undefined, undefined, 'reset',
      'handler'
    ] as const)
  const hasty = rough !== undefined || random(6) === 0
  const stuck = rough === undefined && random(30) === 0
  const faultAt = random(3) === 0 ? -1 : random(24)
  const frames: Buffer[] = []
  const letters = [
    ...(rough === 'handler' ? ROUGH_COMMANDS : hasty ? HASTY_COMMANDS : COMMANDS),
    ...(stuck ? ['B', 'B', 'B'] : [])
  ]
  for (let left = random(24), at = 0; left >= 0; left--, at++) {
    frames.push(...at === faultAt ? fault(random, small) : good(random, small, letters))
  }
  return {
    chunks: chunksOf(random, frames, maxChunkOf(letters, tls)),
    eager: rough === undefined && random(4) === 0,
    hasty,
    small,
    stuck,
    rough
  }
}

function good (random: Random, small: boolean, letters: readonly string[]): Buffer[] {
  const kind = random(20)
  if (kind < 3) return [encode(random, 9 + random(2), control(random))]
  const opcode = 1 + random(2)
  const payload = messageOf(random, opcode, small, letters)
  if (kind > 7) return [encode(random, opcode, payload)]
  const pieces = random(4) === 0 ? [payload, Buffer.alloc(0)] : cut(random, payload, 2 + random(3))
  if (pieces.length === 0) pieces.push(payload)
  return pieces.flatMap((piece, i) => [
    ...i > 0 && random(3) === 0 ? [encode(random, 9 + random(2), control(random))] : [],
    encode(random, i === 0 ? opcode : 0, piece, { fin: i === pieces.length - 1 })
  ])
}

function control (random: Random): Buffer {
  return Buffer.concat([
    Buffer.from(pick(random, ['', '', 'P', 'P', random(40) === 0 ? 'S' : 'p'])),
    noise(random, pick(random, [0, 1, 3, 124]))
  ])
}

/** Builds invalid frames, frames that close the connection, and random bytes. */
function fault (random: Random, small: boolean): Buffer[] {
  const payload = messageOf(random, 1, true, HASTY_COMMANDS)
  const opcode = 1 + random(2)
  const one = (opcode: number, data: Buffer, options?: FrameOptions): Buffer =>
    encode(random, opcode, data, options)
  const begun = { fin: false }
  switch (random(19)) {
    case 0: return [one(opcode, payload, { masked: false })]
    case 1: return [one(opcode, payload, { rsv: 1 + random(7) })]
    case 2: return [one(pick(random, [3, 4, 5, 6, 7, 11, 12, 15]), payload)]
    case 3: {
      const last = Buffer.from([pick(random, [0x80, 0xc0, 0xff, 0xed])])
      return [one(1, Buffer.concat([payload, last]))]
    }
    case 4: return [one(1, payload, begun), one(0, Buffer.from([0xe2, 0x82]))]
    case 5: return [one(opcode, Buffer.alloc(small ? 301 + random(300) : 80_001, 'b'))]
    case 6:
      return [
        one(opcode, Buffer.alloc(small ? 200 : 60_000, 'b'), begun),
        one(0, Buffer.alloc(small ? 101 : 20_001, 'b'), { fin: random(2) === 0 })
      ]
    case 7: return [one(8, closing(random))]
    case 8: return [one(8, closing(random)), one(8, closing(random))]
    case 9: return [one(0, payload)]
    case 10: return [one(opcode, payload, begun), one(opcode, payload)]
    case 11:
      return [one(8 + random(3), noise(random, 3), {
        fin: random(2) === 0, lengthBits: pick(random, [7, 16, 64] as const)
      })]
    case 12: return [one(1, Buffer.from(pick(random, ['S stop', 'F fault', 'S '.repeat(60)])))]
    case 13: return [one(opcode, payload, begun), one(8, closing(random)), one(0, payload)]
    case 14: return [one(9, noise(random, 3)), one(8, closing(random)), one(opcode, payload)]
    case 15:
      return Array.from({ length: 1 + random(40) }, () => one(9 + random(2), control(random)))
    case 16:
      return [Buffer.concat([Buffer.of(0x81 + random(2), 0xff), pick(random, LENGTHS), payload])]
    case 17:
      return Array.from({ length: 1 + random(30) }, () =>
        one(random(2), noise(random, random(3)), { fin: random(9) === 0 }))
    default: return [mutateFrame(random)]
  }
}

function closing (random: Random): Buffer {
  const code = pick(random, [1000, 1001, 1005, 3000, 4999, 999, 5000])
  return pick(random, [
    Buffer.alloc(0),
    Buffer.from([3]),
    Buffer.from([code >> 8, code & 255]),
    Buffer.concat([Buffer.from([code >> 8, code & 255]), Buffer.from('detail')]),
    Buffer.from([3, 232, 0xff])
  ])
}

const TEXTS = ['hello', 'grüß dich', '€uro', '😀', '\0', '\uFEFFx', '{"a":[1,2]}']
// Excludes responses that wait for an event loop turn, because the FIN could overtake them.
const HASTY_COMMANDS = ['', '', '', '', 'L', 'N', 'G', 'Z', 'W']
const COMMANDS = [...HASTY_COMMANDS, 'I', 'A']
const ROUGH_COMMANDS = [...HASTY_COMMANDS, 'D', 'E']

function messageOf (
  random: Random,
  opcode: number,
  small: boolean,
  letters: readonly string[]
): Buffer {
  const length = pick(
    random,
    small
      ? [0, 1, 2, 5, 124, 125, 126, 127, 128, 299, 300]
      : [
          0, 1, 3, 20, 124, 125, 126, 127, 128, 1000, random(30) === 0 ? 65_535 : 60,
          random(30) === 0 ? 65_536 : 61, random(4000)
        ]
  )
  const command = pick(random, letters)
  if (opcode === 2) return binaryOf(command, noise(random, length))
  let text = command
  while (Buffer.byteLength(text) < length) {
    text += random(3) === 0 ? pick(random, TEXTS) : 'plain text '.repeat(1 + length / 20)
  }
  const bytes = Buffer.from(text).subarray(0, length)
  // Removes a truncated character, because only faults may contain invalid UTF-8.
  return Buffer.from(bytes.toString().replaceAll('\uFFFD', '')).subarray(0, length)
}

/** Prefixes random bytes with a command letter. Without one, the first byte is not ASCII. */
function binaryOf (command: string, bytes: Buffer): Buffer {
  if (bytes.length > 0) {
    bytes[0] = command === '' ? (bytes[0] as number) | 0x80 : command.charCodeAt(0)
  }
  return bytes
}

function noise (random: Random, length: number): Buffer {
  const bytes = Buffer.allocUnsafe(length)
  for (let i = 0; i < length; i++) bytes[i] = length > 5000 ? i * 31 : random(256)
  return bytes
}

/** Builds a frame with a random mask. Its length may use more bytes than necessary. */
export function encode (
  random: Random, opcode: number, payload: Buffer, options: FrameOptions = {}
): Buffer {
  const isWide = opcode < 3 && random(12) === 0
  return frame(opcode, payload, {
    lengthBits: isWide ? pick(random, [16, 64]) : 7,
    mask: random(8) === 0 ? Buffer.alloc(4) : noise(random, 4),
    ...options
  })
}

/** The size of Node's largest socket read. TLS delivers each record as a read of its own. */
const MAX_READ = { tcp: 65_536, tls: 16_384 }
/** The first chunk may share its read with the handshake. */
const MAX_HANDSHAKE = 256

/**
 * In a script that posts infos (the command `I`), each chunk fits in one read. Otherwise a pause
 * could hold back the rest of a chunk, and an info may come before or after those messages.
 */
function maxChunkOf (letters: readonly string[], tls: boolean): number {
  if (!letters.includes('I')) return MAX_READ.tcp
  return (tls ? MAX_READ.tls : MAX_READ.tcp) - MAX_HANDSHAKE
}

function chunksOf (random: Random, frames: readonly Buffer[], maxChunk: number): Buffer[] {
  const bytes = Buffer.concat(frames)
  const kind = random(6)
  if (kind === 0 && bytes.length < 600) {
    return Array.from(bytes, (_byte, i) => bytes.subarray(i, i + 1)).slice(0, 160)
      .concat(bytes.length > 160 ? [bytes.subarray(160)] : [])
  }
  const chunks =
    kind < 3
      ? [bytes]
      : kind === 3 ? nearBoundaries(random, frames, bytes) : cut(random, bytes, 2 + random(8))
  return chunks.flatMap((chunk) =>
    Array.from({ length: Math.ceil(chunk.length / maxChunk) }, (_none, i) =>
      chunk.subarray(i * maxChunk, (i + 1) * maxChunk)
    )
  )
}

/** Picks split points inside frame headers, and directly before and after them. */
function nearBoundaries (random: Random, frames: readonly Buffer[], bytes: Buffer): Buffer[] {
  const cuts = [0]
  let at = 0
  for (const frame of frames) {
    at += frame.length
    if (random(2) === 0) {
      cuts.push(Math.max(cuts.at(-1) as number, Math.min(bytes.length, at - 2 + random(12))))
    }
  }
  return [...cuts, bytes.length].map((to, i, all) => bytes.subarray(all[i - 1] ?? 0, to))
    .filter(({ length }) => length > 0)
}

/** Builds a frame with a few faults, or random bytes. */
export function mutateFrame (random: Random): Buffer {
  const kind = random(10)
  if (kind === 0) return noise(random, 1 + random(80))
  const whole = Buffer.concat(
    kind < 6 ? fault(random, random(2) === 0) : good(random, random(2) === 0, HASTY_COMMANDS)
  )
  return kind < 4 ? whole : mutate(random, whole, random(2) === 0 ? 6 : whole.length)
}

const LENGTHS = [
  '0000000000000000', '0000000000000005', '000000000000ffff', '0000000000010000',
  '0000000000010001', '0000000100000000', '001fffffffffffff', '0020000000000000',
  '7fffffffffffffff', 'ffffffffffffffff'
].map((digits) => Buffer.from(digits, 'hex'))

const PATHS = ['/', '/', '/', '/hooks', '/plain', '/none', '/%', '//', '/?a=%ff', '*']
const NAMES = [
  'Host', 'Upgrade', 'Connection', 'Sec-WebSocket-Key', 'Sec-WebSocket-Version',
  'Sec-WebSocket-Protocol', 'Sec-WebSocket-Extensions', 'Origin', 'Content-Length',
  'Transfer-Encoding', 'Expect', 'Cookie', 'Accept', 'X', '', ' ', '__proto__'
]
const VALUES = [
  '', ' ', 'websocket', 'WebSocket, h2c', 'h2c', 'Upgrade', 'keep-alive, Upgrade', 'close',
  'upgrade, close', '13', '8', '13, 13', 'dGhlIHNhbXBsZSBub25jZQ==', 'dGhlIHNhbXBsZSBub25jZQ', 'a',
  'a, b', 'a,,a', 'permessage-deflate', 'permessage-deflate; server_max_window_bits=99',
  'http://127.0.0.1', 'http://evil.example', 'null', '0', '5', '-1', '99999999999999999999',
  'chunked', '100-continue', '127.0.0.1', '[::1', '\u00ff\u00fe', 'x'.repeat(300),
  'x'.repeat(20_000), ';;==,,', '"', '\t', '\x00'
]
const LINES = [
  'POST / HTTP/1.1', 'HEAD / HTTP/1.1', 'OPTIONS * HTTP/1.1', 'CONNECT a:1 HTTP/1.1',
  'GET / HTTP/1.0', 'GET / HTTP/2.0', 'GET /', 'PRI * HTTP/2.0', 'get / HTTP/1.1', '',
  'GET http://a/ HTTP/1.1'
]

/** Builds a handshake with up to four faults, and sometimes with bytes after it. */
export function mutateHandshake (random: Random): Buffer {
  const path = pick(random, PATHS)
  const lines = handshake(path, {}, random(8) === 0 ? pick(random, LINES) : undefined).split('\r\n')
  for (let faults = random(4); faults > 0; faults--) {
    const at = 1 + random(lines.length - 2)
    const name = `${pick(random, NAMES)}${random(20) === 0 ? '' : ':'}`
    const line = `${name}${random(10) === 0 ? '' : ' '}${pick(random, VALUES)}`
    const kind = random(5)
    if (kind === 0) lines.splice(at, 1)
    else if (kind === 1) lines.splice(at, 0, line)
    else if (kind === 2) lines[at] = line
    else if (kind === 3) lines.splice(at, 0, lines[1 + random(lines.length - 2)] as string)
    else lines[at] = `${(lines[at] as string).split(':')[0] as string}: ${pick(random, VALUES)}`
    if (lines.length < 4) break
  }
  const head = Buffer.from(lines.join(random(30) === 0 ? '\n' : '\r\n'), 'latin1')
  const bytes = random(3) === 0 ? mutate(random, head, head.length) : head
  const tail = random(4)
  if (tail === 0) return Buffer.concat([bytes, mutateFrame(random)])
  if (tail === 1 && random(3) === 0) {
    return Buffer.concat([bytes, Buffer.from(handshake(pick(random, PATHS)))])
  }
  return random(12) === 0 ? bytes.subarray(0, random(bytes.length)) : bytes
}

/** Splits bytes at random offsets, as TCP may. */
export function cut (random: Random, bytes: Buffer, pieces: number): Buffer[] {
  const cuts = Array.from({ length: pieces - 1 }, () => random(bytes.length + 1)).sort(
    (a, b) => a - b
  )
  return [...cuts, bytes.length].map((to, i) => bytes.subarray(cuts[i - 1] ?? 0, to))
    .filter(({ length }) => length > 0)
}

/** Applies one to four mutations to the first `within` bytes. */
function mutate (random: Random, bytes: Buffer, within: number): Buffer {
  let result = Buffer.from(bytes)
  for (let faults = 1 + random(4); faults > 0 && result.length > 0; faults--) {
    const at = random(Math.min(within, result.length))
    const kind = random(5)
    const [before, after] = [result.subarray(0, at), result.subarray(at)]
    if (kind === 0) result[at] = (result[at] as number) ^ (1 << random(8))
    else if (kind === 1) result[at] = pick(random, [0, 1, 10, 13, 0x7e, 0x7f, 0x80, 0xfe, 0xff])
    else if (kind === 2) result = Buffer.concat([before, noise(random, 1 + random(4)), after])
    else if (kind === 3) result = Buffer.concat([before, after.subarray(1 + random(4))])
    else result = Buffer.concat([before, after.subarray(0, 1 + random(8)), after])
  }
  return result
}
