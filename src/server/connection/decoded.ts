import type { RequestRef } from '../../wire/reply.ts'
import type { InvalidMessage } from '../lifecycle.ts'
import type { RequestHeader } from './requests/protocol.ts'

/** A valid message for the handler that gets no reply. */
interface DecodedMessage {
  readonly type: 'message'
  readonly message: unknown
}

/** A valid message of one of the route's `replies` or `joins`. */
interface DecodedRequest {
  readonly type: 'request'
  readonly header: RequestHeader
  readonly message: unknown
}

/** `{ $leave: ref }`. The ref is null if it is malformed. */
interface DecodedLeave {
  readonly type: 'leave'
  readonly ref: RequestRef
}

interface DecodedInvalid {
  readonly type: 'invalid'
  /** The argument of `handleInvalid`. */
  readonly problem: InvalidMessage
  /** Set if the client awaits a reply. */
  readonly header: RequestHeader | undefined
}

export type DecodedValid = DecodedMessage | DecodedRequest | DecodedLeave

/** What a client has sent. Decoding has no side effects: `inbound.ts` acts on this value. */
export type Decoded = DecodedValid | DecodedInvalid
