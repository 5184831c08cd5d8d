import { constants, deflateRaw, deflateRawSync, inflateRawSync, type Zlib } from 'node:zlib'
import { TOKEN, TOKEN_CHARACTER } from './token.ts'

/*
 * permessage-deflate (RFC 7692), without context takeover in either direction: no connection keeps
 * a zlib stream, and a message for many connections is compressed once.
 *
 * Received messages are decompressed synchronously, so that they are decoded in order.
 */

/** The result of the negotiation between a client and this server. */
export interface DeflateAgreement {
  /** The window size for compression: 9 to 15 (`server_max_window_bits`). */
  readonly windowBits: number
  /** Value of the response's Sec-WebSocket-Extensions header. */
  readonly header: string
}

/** How the messages of one connection are compressed. */
export interface Deflate extends DeflateAgreement {
  /** Messages smaller than this many bytes are sent uncompressed. */
  readonly threshold: number
}

/** A decompressed message, or why it is rejected. */
export type Inflated = Buffer | 'too big' | 'invalid'

/** The bytes that end every zlib flush. The sender strips them (RFC 7692 §7.2.1). */
const TAIL = Buffer.from([0, 0, 0xff, 0xff])

/** Matches a token in quotes, in which a backslash may precede any character (RFC 6455 §9.1). */
const QUOTED_TOKEN = `"(?:\\\\?${TOKEN_CHARACTER})+"`
/** Matches `name` or `name=value` (RFC 6455 §9.1), and captures both. */
const PARAMETER = new RegExp(
  `^[\\t ]*(${TOKEN})[\\t ]*(?:=[\\t ]*(${TOKEN}|${QUOTED_TOKEN})[\\t ]*)?$`
)

type OfferParameters = ReadonlyMap<string, string | undefined>

/**
 * Picks the first acceptable permessage-deflate offer in a Sec-WebSocket-Extensions header. Returns
 * undefined if there is none, or `malformed` if the header is not a list of extensions.
 */
export function negotiateDeflate (
  header: string | undefined
): DeflateAgreement | undefined | 'malformed' {
  if (header === undefined) return undefined
  let agreement: DeflateAgreement | undefined
  for (const offer of header.split(',')) {
    // RFC 9110 §5.6.1.2: a recipient ignores empty elements.
    if (/^[\t ]*$/.test(offer)) continue
    const [name, ...parts] = offer.split(';').map((part) => PARAMETER.exec(part))
    if (name?.[1] === undefined || name[2] !== undefined || parts.includes(null)) return 'malformed'
    if (name[1] === 'permessage-deflate') agreement ??= acceptOffer(parts as RegExpExecArray[])
  }
  return agreement
}

/** Accepts an offer, or returns undefined if it must be declined (RFC 7692 §5.1, §7.1). */
function acceptOffer (parts: readonly RegExpExecArray[]): DeflateAgreement | undefined {
  const parameters: OfferParameters =
    new Map(parts.map(([, name, value]) => [name as string, value?.replace(/["\\]/g, '')]))
  // A parameter must not appear twice.
  if (parameters.size < parts.length) return undefined
  for (const [name, value] of parameters) if (!isValidParameter(name, value)) return undefined
  const windowBits = Number(parameters.get('server_max_window_bits') ?? 15)
  // zlib does not support a window of 256 bytes.
  if (windowBits === 8) return undefined
  const limited = parameters.has('server_max_window_bits')
  return {
    windowBits,
    header: 'permessage-deflate; server_no_context_takeover; client_no_context_takeover' +
      (limited ? `; server_max_window_bits=${windowBits}` : '')
  }
}

function isValidParameter (name: string, value: string | undefined): boolean {
  switch (name) {
    case 'server_no_context_takeover':
    case 'client_no_context_takeover': return value === undefined
    case 'server_max_window_bits': return isWindowBits(value)
    case 'client_max_window_bits': return value === undefined || isWindowBits(value)
    default: return false
  }
}

function isWindowBits (value: string | undefined): boolean {
  return value !== undefined && /^([89]|1[0-5])$/.test(value)
}

/** Returns the worst-case compressed size of a message, following zlib's `deflateBound`. */
export function maxDeflatedBytes (bytes: number): number {
  return bytes + (bytes >>> 12) + (bytes >>> 14) + 16
}

/** Compresses one message. */
export function deflateMessage (data: string | Uint8Array, windowBits: number): Buffer {
  const options = { finishFlush: constants.Z_SYNC_FLUSH, windowBits }
  return deflateRawSync(data, options).subarray(0, -TAIL.length)
}

/** Like `deflateMessage`, but off the main thread. Passes undefined if zlib fails. */
export function deflateInThreadPool (
  data: string | Uint8Array, windowBits: number, onDone: (payload: Buffer | undefined) => void
): void {
  // Each chunk of output needs a turn of the main thread, so they are larger than by default.
  const options = { finishFlush: constants.Z_SYNC_FLUSH, windowBits, chunkSize: 65_536 }
  deflateRaw(data, options, (error, result) => {
    onDone(error === null ? result.subarray(0, -TAIL.length) : undefined)
  })
}

/**
 * Decompresses one message. It allocates at most `maxBytes` plus one zlib chunk for the result,
 * which defuses decompression bombs.
 *
 * zlib stops at a block that is marked as final. A sender may add one zero byte after it (RFC 7692
 * §7.2.3.4). Any other trailing bytes make the message invalid, instead of being dropped.
 */
export function inflateMessage (payload: Buffer, maxBytes: number): Inflated {
  try {
    // With `info: true`, zlib also returns its engine, which Node's type declarations omit.
    const { buffer, engine } = inflateRawSync(Buffer.concat([payload, TAIL]), {
      finishFlush: constants.Z_SYNC_FLUSH,
      maxOutputLength: maxBytes,
      chunkSize: chunkSizeFor(payload),
      info: true
    }) as unknown as { buffer: Buffer, engine: Zlib }
    const rest = payload.subarray(engine.bytesWritten)
    return rest.length > 1 || (rest[0] ?? 0) !== 0 ? 'invalid' : buffer
  } catch (error) {
    return (error as { code?: unknown }).code === 'ERR_BUFFER_TOO_LARGE' ? 'too big' : 'invalid'
  }
}

/** Decompresses a message that `inflateMessage` has accepted. */
export function inflateAgain (payload: Buffer): Buffer {
  const options = { finishFlush: constants.Z_SYNC_FLUSH, chunkSize: chunkSizeFor(payload) }
  return inflateRawSync(Buffer.concat([payload, TAIL]), options)
}

function chunkSizeFor (payload: Buffer): number {
  return Math.min(65_536, Math.max(1024, payload.length * 4))
}
