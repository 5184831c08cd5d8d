import type { Socket } from 'node:net'

/**
 * What two processes say to each other. One connects to receive the publications of the other: it
 * sends the requests, and the other confirms them in order, by their number.
 */
export const frameTypes = {
  /** Request: from now on send what is published on the topic. */
  subscribe: 0,
  unsubscribe: 1,
  /**
   * Request after the first subscriptions. Its topic is the name of the process. Its payload is not
   * empty when the process has a log.
   */
  introduce: 2,
  /** Request without effect: its answer shows that all earlier publications have arrived. */
  probe: 3,
  /** Answer: the number of requests that are carried out since the last one, for a topic. */
  confirm: 4,
  /** Answer to `introduce`: for how many ms the process has published, for a topic. */
  welcome: 5,
  publication: 6,
  /** The process stops, and everything it has published was sent. */
  goodbye: 7,
  /** The log of the topic has changed: read it. */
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
const HEAD_BYTES = 7
const MAX_FRAME_BYTES = 2 * 1024 * 1024

export function encodeFrame (type: FrameType, topic = '', payload = NOTHING): Buffer {
  const topicBytes = Buffer.byteLength(topic)
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + topicBytes + payload.length)
  bytes.writeUInt32LE(bytes.length)
  bytes[4] = type
  bytes.writeUInt16LE(topicBytes, 5)
  bytes.write(topic, HEAD_BYTES)
  bytes.set(payload, HEAD_BYTES + topicBytes)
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
 * Calls `take` for each frame that a socket receives. A socket that sends something else, or whose
 * frame makes `take` throw, is destroyed.
 */
export function readFrames (socket: Socket, take: (frame: Frame) => void): void {
  let parts: Buffer[] = []
  let length = 0
  let needed = HEAD_BYTES
  socket.on('data', (chunk: Buffer) => {
    parts.push(chunk)
    length += chunk.length
    if (length < needed) return
    const bytes = parts.length === 1 ? chunk : Buffer.concat(parts)
    let at = 0
    needed = HEAD_BYTES
    try {
      while (length - at >= HEAD_BYTES) {
        const end = at + bytes.readUInt32LE(at)
        const payloadAt = at + HEAD_BYTES + bytes.readUInt16LE(at + 5)
        if (end < payloadAt || end - at > MAX_FRAME_BYTES) throw new RangeError('Not a frame')
        if (end > length) {
          needed = end - at
          break
        }
        const topic = bytes.toString('utf8', at + HEAD_BYTES, payloadAt)
        take({ type: bytes[at + 4] as number, topic, payload: bytes.subarray(payloadAt, end) })
        at = end
      }
    } catch (error) {
      socket.destroy(error as Error)
    }
    parts = at === length ? [] : [bytes.subarray(at)]
    length -= at
  })
}
