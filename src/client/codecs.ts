import { isCodec, plainJson, type AnyCodec } from '../wire/codec.ts'
import { buildCheckCarried } from '../wire/values.ts'

/** The payload of a text frame or a binary frame. */
export type Payload = string | Uint8Array<ArrayBuffer>

/**
 * A message as each codec encodes it. A message is encoded when the application sends it, which
 * may be before a connection has negotiated the subprotocol that selects the codec.
 */
export type Encodings = readonly Payload[]

/** The codec of a client, or its codecs by subprotocol. */
export class Codecs {
  /** The subprotocols to offer. Undefined when there is a single codec. */
  readonly protocols: string[] | undefined
  readonly #codecs: readonly AnyCodec[]
  readonly #encoders: ReadonlyArray<(message: unknown) => Payload>
  /** The index of the codec of the current connection. */
  #current = 0

  constructor (option: AnyCodec | Readonly<Record<string, AnyCodec>> = plainJson) {
    this.protocols = isCodec(option) ? undefined : Object.keys(option)
    this.#codecs = isCodec(option) ? [option] : Object.values(option)
    this.#encoders = this.#codecs.map(buildEncode)
  }

  /** Switches to the codec of the negotiated subprotocol, or else to the first codec. */
  negotiate (protocol: string): void {
    this.#current = Math.max(0, this.protocols?.indexOf(protocol) ?? 0)
  }

  /** Throws what a codec throws, and a TypeError for a value that a codec would lose. */
  encode (message: unknown): Encodings {
    return this.#encoders.map((encode) => encode(message))
  }

  /** Returns the encoding for the current connection. */
  select (encodings: Encodings): Payload {
    return encodings[this.#current] as Payload
  }

  /** Returns the messages of a frame. Throws when the codec cannot decode it. */
  decode (payload: Payload): Iterable<unknown> {
    const codec = this.#codecs[this.#current] as AnyCodec
    const opcode = typeof payload === 'string' ? 'text' : 'binary'
    if (codec.opcode && codec.opcode !== opcode) {
      throw new TypeError(`Received a ${opcode} frame, but the codec expects ${codec.opcode}`)
    }
    return codec.decodeAll?.(payload as never) ?? [codec.decode?.(payload as never)]
  }
}

function buildEncode (codec: AnyCodec): (message: unknown) => Payload {
  const encode = (message: unknown): Payload => toOwnPayload(codec.encode(message))
  if (codec === plainJson) return encode
  const checkCarried = buildCheckCarried(encode)
  return (message) => {
    checkCarried(message)
    return encode(message)
  }
}

/**
 * Copies binary output of a codec. The codec or the caller may overwrite its buffer while the
 * message waits in the send queue or in the socket (ws compresses asynchronously). And a small
 * view would keep a large buffer alive, beyond what `queue.maxBytes` counts.
 */
function toOwnPayload (output: string | ArrayBufferView | ArrayBuffer | undefined): Payload {
  if (typeof output === 'string') return output
  if (!output) throw new TypeError('The codec must return text or bytes')
  const bytes = ArrayBuffer.isView(output)
    ? new Uint8Array(output.buffer, output.byteOffset, output.byteLength)
    : new Uint8Array(output)
  return bytes.slice()
}

const NON_ASCII = /[\u0080-\uffff]/

/** Returns the size in bytes, of text as UTF-8. There is no `TextEncoder` in jsdom. */
export function byteLength (payload: Payload): number {
  if (typeof payload !== 'string' || !NON_ASCII.test(payload)) return payload.length
  let bytes = 0
  for (let index = 0; index < payload.length; index++) {
    const unit = payload.charCodeAt(index)
    // A surrogate pair has four bytes, two for each half.
    const isSurrogate = unit >= 0xd800 && unit <= 0xdfff
    if (unit < 0x80) bytes += 1
    else if (unit < 0x800 || isSurrogate) bytes += 2
    else bytes += 3
  }
  return bytes
}
