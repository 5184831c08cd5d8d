import {
  ANNOUNCEMENT_PREFIX_PINGS, BYTES_PER_ANNOUNCED_PING, MAX_ANNOUNCEMENT_PINGS, TEXT_PING
} from '../../wire/text-ping.ts'
import { PreparedMessage } from './prepared-message.ts'

const PING_FRAME = new PreparedMessage({ opcode: 'text', data: TEXT_PING }).frame(undefined).bytes
const LONGEST_ANNOUNCEMENT = Buffer.alloc(MAX_ANNOUNCEMENT_PINGS * PING_FRAME.length, PING_FRAME)

/**
 * Returns the frames that announce a message of this size to a client that sends text pings, or
 * undefined if the message is too small to need them. See `wire/text-ping.ts`.
 */
export function buildAnnouncement (messageBytes: number): Buffer | undefined {
  if (messageBytes < BYTES_PER_ANNOUNCED_PING) return undefined
  const pings = ANNOUNCEMENT_PREFIX_PINGS + Math.ceil(messageBytes / BYTES_PER_ANNOUNCED_PING)
  return LONGEST_ANNOUNCEMENT.subarray(0, pings * PING_FRAME.length)
}

/** Returns false for most messages, without measuring. A UTF-16 unit needs up to 3 bytes. */
export function mayNeedAnnouncement (payload: string | Uint8Array): boolean {
  return payload.length * 3 >= BYTES_PER_ANNOUNCED_PING
}
