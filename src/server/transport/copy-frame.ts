import type { OutgoingFrame } from '../../wire/frame.ts'
import { copyUnpooled } from '../values/bytes.ts'

/** Returns a frame that stays valid when the buffer of the original is reused. */
export function copyFrame (frame: OutgoingFrame): OutgoingFrame {
  if (frame.opcode === 'text' || typeof frame.data === 'string') return frame
  return { opcode: frame.opcode, data: copyUnpooled(frame.data) }
}
