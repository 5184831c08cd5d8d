import type { RequestRef } from '../../../wire/reply.ts'
import type { ConnectionItem } from '../../connection/dispatch.ts'
import type { RequestHeader } from '../../connection/requests/protocol.ts'
import type { AnyContext } from '../../handler/context.ts'
import { Mismatch, type Check } from '../check.ts'
import { readCallbackKey } from '../union.ts'
import type { RequestKinds } from './kinds.ts'

/** Leaves room for a user id in `{ id: [user, ref] }`, which has at most 128 characters. */
export const MAX_REF_LENGTH = 64

const INVALID_REF = new Mismatch(
  `message/ref must be an integer or a string of at most ${MAX_REF_LENGTH} characters`
)

/** Returned instead of a message that the library has handled, so that no callback is called. */
export const HANDLED = Symbol('handled')

/** Validates a decoded message. Returns the value for the handler, a `Mismatch`, or `HANDLED`. */
export type Parse = (decoded: unknown, item: ConnectionItem, ws: AnyContext) => unknown

/** Passes requests and leaves to the connection that `ws` belongs to. */
export interface RequestListener {
  /** Sets `item.request`. Throws if the request must fail before any callback is called. */
  begin (ws: AnyContext, item: ConnectionItem, header: RequestHeader): void
  leave (ws: AnyContext, ref: RequestRef): void
}

type Fields = Readonly<Record<string, unknown>>

/** Builds the validation of a route with `replies` or `joins`. `check` is that of `receive`. */
export function buildParse (kinds: RequestKinds, check: Check, listener: RequestListener): Parse {
  return (decoded, item, ws) => {
    if (typeof decoded !== 'object' || decoded === null) return check(decoded)
    const fields = decoded as Fields
    const key = readCallbackKey(fields, kinds.field)
    if (key === '' && Object.hasOwn(fields, '$leave')) {
      // A leave gets no reply, so a malformed one is ignored.
      listener.leave(ws, readRef(fields.$leave) ?? null)
      return HANDLED
    }
    const kind = kinds.all.get(key)
    const ref = readRef(fields.ref)
    if (kind !== undefined && ref === undefined) return INVALID_REF
    const isJoin = kind?.isJoin === true
    const message = kind === undefined ? check(fields) : checkRequest(fields, isJoin, check)
    const mismatch = message instanceof Mismatch ? message.message : undefined
    // A client awaits a reply to any message with a ref, also to one of an unknown kind.
    const getsReply = mismatch === undefined ? kind !== undefined : (ref ?? null) !== null
    if (getsReply) {
      listener.begin(ws, item, { kind: kind?.name, ref: ref ?? null, isJoin, mismatch })
    }
    return message
  }
}

/**
 * Validates a request without the library's own fields, which the `receive` schema need not
 * declare, and then adds them back in their normalized form.
 */
function checkRequest (fields: Fields, isJoin: boolean, check: Check): unknown {
  // A tuple, whose kind is one of its items, has no place for these fields.
  if (Array.isArray(fields)) return check(fields)
  const { ref, ...body }: Record<string, unknown> = fields
  if (isJoin) delete body.since
  const checked = check(body)
  if (checked instanceof Mismatch || typeof checked !== 'object' || checked === null) return checked
  // A schema can return a frozen object, as zod's `readonly()` does.
  const message: { ref?: string, since?: string } =
    Object.isExtensible(checked) ? checked : { ...checked }
  if (readRef(ref) !== null) message.ref = String(ref)
  if (isJoin) message.since = typeof fields.since === 'string' ? fields.since : ''
  return message
}

/** Returns null for a ref that is absent, null or empty, and undefined for an invalid one. */
function readRef (value: unknown): RequestRef | undefined {
  if (value === undefined || value === null || value === '') return null
  if (typeof value === 'string') return value.length <= MAX_REF_LENGTH ? value : undefined
  return typeof value === 'number' && Number.isSafeInteger(value) ? value : undefined
}
