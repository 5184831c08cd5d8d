import type { Queued } from './bounded-queue.ts'
import type { QueueOptions } from './types.ts'

export type Data = string | Uint8Array<ArrayBuffer>

/** What a queue may send in this time leaves at once. */
export const BURST_MS = 500
/** Messages that join a queue delay those in it by this time at most. */
export const MAX_DELAY_MS = 200
// The rate limits of servers count bytes, too: a larger message counts as several.
const USUAL_BYTES = 2000

/** Returns the time that a queue needs for a message. */
export function costOf (
  { size, weight = 1 }: Queued, { messagesPerSecond = 50 }: QueueOptions = {}
): number {
  return Math.max(weight, size / USUAL_BYTES) * 1000 / messagesPerSecond
}

/** Returns an ArrayBuffer as bytes, and other data as it is. Throws for undefined. */
export function toData (data: string | Uint8Array | ArrayBuffer): Data {
  return (data as Data).length >= 0 ? data as Data : new Uint8Array(data as ArrayBuffer)
}

/** The size of data in bytes: text as UTF-8. */
export function sizeOf (data: Data): number {
  let size = data.length
  // Not by a TextEncoder: jsdom and some engines have none.
  if (typeof data === 'string') {
    for (let index = data.length; index--;) {
      const unit = data.charCodeAt(index)
      // Each half of a surrogate pair has two bytes.
      if (unit > 0x7f) size += unit > 0x7ff && (unit & 0xf800) !== 0xd800 ? 2 : 1
    }
  }
  return size
}
