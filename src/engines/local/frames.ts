import type { Socket } from 'node:net'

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

/** The bytes that may wait for a process that does not read. Beyond them it is cut off. */
const MAX_WAITING_BYTES = 32 * 1024 * 1024
/** Length of the frame (4 bytes), its type (1), length of the topic (2). */
const HEADER_BYTES = 7
const MAX_FRAME_BYTES = 2 * 1024 * 1024

export function encodeFrame (type: FrameType, topic = '', payload = NOTHING): Buffer {
  const topicBytes = Buffer.byteLength(topic)
  const bytes = Buffer.allocUnsafe(HEADER_BYTES + topicBytes + payload.length)
  bytes.writeUInt32LE(bytes.length)
  bytes[4] = type
  bytes.writeUInt16LE(topicBytes, 5)
  bytes.write(topic, HEADER_BYTES)
  bytes.set(payload, HEADER_BYTES + topicBytes)
  return bytes
}

const NOTHING: Uint8Array = new Uint8Array(0)

/**
 * Sends a frame, together with the others of this tick. Returns false when the other process reads
 * more slowly than this one writes.
 */
export function writeFrame (socket: Socket, bytes: Buffer): boolean {
  if (!socket.writable) return true
  if (socket.writableCorked === 0) {
    socket.cork()
    process.nextTick(() => socket.uncork())
  }
  const isFree = socket.write(bytes)
  if (socket.writableLength > MAX_WAITING_BYTES) socket.destroy()
  return isFree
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
