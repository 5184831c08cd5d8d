import { TEXT_PING } from '../../wire/text-ping.ts'
import { mayBeControl } from '../procedures/calls.ts'
import { readControl } from '../procedures/parse.ts'
import type { ConnectionOptions, MessagePart, RouteContext } from './ports.ts'

const CONTROL_TEXT = /^\{\s*"\$(ack|leave)"/

/**
 * Whether a discarded message was meant for the library, so that its loss needs no report. `input`
 * is a frame, or a message that a batching codec has taken out of one. A frame is not decoded for
 * this, because no code of the application may see it.
 */
export function isForLibrary (
  { options, route }: { readonly options: ConnectionOptions, readonly route: RouteContext },
  input: unknown,
  bytes: number
): boolean {
  const isToken = typeof input === 'string' && input === options.handoverToken
  if (isToken || input === TEXT_PING) return true
  if (route.replies === undefined) return false
  if (typeof input === 'string') return CONTROL_TEXT.test(input)
  if (Buffer.isBuffer(input)) return mayBeControl(input, bytes)
  return readControl((input as MessagePart).message) !== undefined
}
