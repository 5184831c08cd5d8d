import type { ReplyProblem, RequestRef } from '../../../wire/reply.ts'
import { Mismatch } from '../../schemas/check.ts'

/** Leaves room for a user id in `{ id: [user, ref] }`, which has at most 128 characters. */
export const MAX_REF_LENGTH = 64

export const INVALID_REF = new Mismatch(
  `message/ref must be an integer or a string of at most ${MAX_REF_LENGTH} characters`
)

/** Returns null for a ref that is absent, null or empty, and undefined for an invalid one. */
export function readRef (value: unknown): RequestRef | undefined {
  if (value === undefined || value === null || value === '') return null
  if (typeof value === 'string') return value.length <= MAX_REF_LENGTH ? value : undefined
  return typeof value === 'number' && Number.isSafeInteger(value) ? value : undefined
}

/** Returns the ref for a 400. That may be too long, or its client would not find the reply. */
export function readRefToEcho (value: unknown): RequestRef {
  return readRef(value) ?? (typeof value === 'string' && value !== '' ? value : null)
}

export function problemOfMismatch ({ message }: Mismatch): ReplyProblem {
  return { statusCode: 400, code: 'FST_WEBSOCK_INVALID_MESSAGE', message }
}
