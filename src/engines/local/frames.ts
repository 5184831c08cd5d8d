import type { Socket } from 'node:net'
import { LARGE_FRAME_BYTES } from './frame-writer.ts'

/**
 * The protocol between two processes. A subscriber (`PeerClient`) connects to a publisher
 * (`PeerServer`) and sends requests, which the publisher acknowledges in order. Frames without a
 * topic use that field for another value.
 */
export const frameTypes = {
  /** Request: start sending the publications of this topic. */
  subscribe: 0,
  /** Request: stop sending them. */
  unsubscribe: 1,
  /**
   * Request that follows the initial subscriptions. The topic field is the subscriber's socket
   * name. The payload is not empty if the subscriber stores history.
   */
  introduce: 2,
  /** Request without an effect. Its acknowledgement proves that earlier publications arrived. */
  probe: 3,
  /** Acknowledgement. The topic field is the number of requests that it covers. */
  confirm: 4,
  /** Reply to `introduce`. The topic field is the publisher's uptime in milliseconds. */
  welcome: 5,
  publication: 6,
  /** The publisher is shutting down, and has sent everything that it published. */
  goodbye: 7,
  /** The history of the topic has changed: read the new entries from the database. */
  changed: 8
} as const

export type FrameType = typeof frameTypes[keyof typeof frameTypes]

export interface Frame {
  readonly type: number
  readonly topic: string
  readonly payload: Buffer
}

/** Length of the frame (4 bytes), its type (1), length of the topic (2). */
const HEADER_BYTES = 7
const MAX_FRAME_BYTES = 2 * 1024 * 1024
const EMPTY: Uint8Array = new Uint8Array(0)

/** Encodes a frame. The payload is copied. */
export function encodeFrame (type: FrameType, topic = '', payload = EMPTY): Buffer {
  const topicBytes = Buffer.byteLength(topic)
  const length = HEADER_BYTES + topicBytes + payload.length
  // `FrameWriter` retains a large frame, which must therefore not pin the buffer pool.
  const isLarge = length >= LARGE_FRAME_BYTES
  const bytes = isLarge ? Buffer.allocUnsafeSlow(length) : Buffer.allocUnsafe(length)
  bytes.writeUInt32LE(bytes.length)
  bytes[4] = type
  bytes.writeUInt16LE(topicBytes, 5)
  bytes.write(topic, HEADER_BYTES)
  bytes.set(payload, HEADER_BYTES + topicBytes)
  return bytes
}

/**
 * Calls `onFrame` for each frame that a socket receives. Destroys the socket if it receives
 * anything else, or if `onFrame` throws. A payload is a view of the received chunk.
 */
export function readFrames (socket: Socket, onFrame: (frame: Frame) => void): void {
  let parts: Buffer[] = []
  let length = 0
  let needed = HEADER_BYTES
  socket.on('data', (chunk: Buffer) => {
    parts.push(chunk)
    length += chunk.length
    if (length < needed) return
    const bytes = parts.length === 1 ? chunk : Buffer.concat(parts)
    let offset = 0
    needed = HEADER_BYTES
    try {
      while (length - offset >= HEADER_BYTES) {
        const end = offset + bytes.readUInt32LE(offset)
        const payloadStart = offset + HEADER_BYTES + bytes.readUInt16LE(offset + 5)
        const isValid = end >= payloadStart && end - offset <= MAX_FRAME_BYTES
        if (!isValid) throw new RangeError('The peer sent bytes that are not a frame')
        if (end > length) {
          needed = end - offset
          break
        }
        const topic = bytes.toString('utf8', offset + HEADER_BYTES, payloadStart)
        const type = bytes.readUInt8(offset + 4)
        onFrame({ type, topic, payload: bytes.subarray(payloadStart, end) })
        offset = end
      }
    } catch (error) {
      socket.destroy(error as Error)
    }
    parts = offset === length ? [] : [bytes.subarray(offset)]
    length -= offset
  })
}
