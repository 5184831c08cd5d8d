import { Type } from '@fastify/type-provider-typebox'
import type { MixedCodec } from 'fastify-websock'
import { parse } from 'secure-json-parse'

/** A binary frame starts with the chunk's offset, as a big-endian 32-bit integer. */
const HEADER_BYTES = 4

export const Reading = Type.Object({
  event: Type.Literal('reading'),
  measuredAt: Type.Integer({ minimum: 0, maximum: Date.UTC(2100, 0, 1) }),
  celsius: Type.Number({ minimum: -100, maximum: 200 })
}, { additionalProperties: false })

export const Chunk = Type.Object({
  event: Type.Literal('chunk'),
  offset: Type.Integer({ maximum: 16_777_216 }),
  size: Type.Integer({ minimum: 1, maximum: 16_384 }),
  // JSON Schema cannot describe bytes, so the codec guarantees this field.
  bytes: Type.Unsafe<Uint8Array>({})
})

export const DeviceMessage = Type.Union([Reading, Chunk])

export const jsonAndBytes: MixedCodec = {
  decode: (data) => typeof data === 'string' ? decodeText(data) : decodeChunk(data),
  encode: (message) => message instanceof Uint8Array ? message : JSON.stringify(message)
}

function decodeText (text: string): unknown {
  // Unlike JSON.parse, this throws for the keys `__proto__` and `constructor.prototype`.
  const message = parse(text)
  if (message?.event === 'chunk') {
    throw new Error('a chunk must be a binary frame')
  }
  return message
}

function decodeChunk (frame: Uint8Array): unknown {
  // `getUint32` throws if the frame is shorter than the header.
  const offset = new DataView(frame.buffer, frame.byteOffset, frame.byteLength).getUint32(0)
  const bytes = frame.subarray(HEADER_BYTES)
  return { event: 'chunk', offset, size: bytes.byteLength, bytes }
}
