import { constants, deflateRawSync } from 'node:zlib'
import { frame } from './frames.ts'

/** The `rsv` of a message's first frame that marks it as compressed. */
export const COMPRESSED = 4

/** Compresses the payload of one message (RFC 7692 §7.2.1). */
export function deflate (payload: string | Buffer): Buffer {
  return deflateRawSync(payload, { finishFlush: constants.Z_SYNC_FLUSH }).subarray(0, -4)
}

/** Builds a compressed client frame: text for a string, and binary for a Buffer. */
export function compressed (payload: string | Buffer): Buffer {
  return frame(typeof payload === 'string' ? 1 : 2, deflate(payload), { rsv: COMPRESSED })
}
