import { hash } from 'node:crypto'

/** A frame is the topic's key, the payload's length as a 32-bit integer, and the payload. */
const KEY_BYTES = 16
const HEADER_BYTES = KEY_BYTES + 4

/** Returns the hash by which the database identifies a topic, in hex. */
export function topicKeyOf (topic: string): string {
  return hash('sha256', topic, 'hex').slice(0, 2 * KEY_BYTES)
}

/** Encodes a publication. The frame is queued, so it has its own memory instead of Node's pool. */
export function encodeFrame (topicKey: string, payload: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafeSlow(HEADER_BYTES + payload.length)
  frame.write(topicKey, 'hex')
  frame.writeUInt32BE(payload.length, KEY_BYTES)
  frame.set(payload, HEADER_BYTES)
  return frame
}

/** Reassembles the notifications of the SQL function `notify`, and splits them into frames. */
export class FrameDecoder {
  readonly #onFrame: (topicKey: string, payload: Uint8Array) => void
  readonly #parts: Buffer[] = []

  /** The payload that `onFrame` receives is a view of a whole batch. */
  constructor (onFrame: (topicKey: string, payload: Uint8Array) => void) {
    this.#onFrame = onFrame
  }

  push (notification: string): void {
    const [partsThatFollow, , base64 = ''] = notification.split(' ')
    this.#parts.push(Buffer.from(base64, 'base64'))
    if (partsThatFollow === '0') this.#split(Buffer.concat(this.#parts.splice(0)))
  }

  #split (frames: Buffer): void {
    let offset = 0
    while (offset + HEADER_BYTES <= frames.length) {
      const start = offset + HEADER_BYTES
      const end = start + frames.readUInt32BE(offset + KEY_BYTES)
      if (end > frames.length) return
      this.#onFrame(frames.toString('hex', offset, offset + KEY_BYTES), frames.subarray(start, end))
      offset = end
    }
  }
}
