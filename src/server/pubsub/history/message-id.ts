import { hash } from 'node:crypto'
import { FST_WEBSOCK_INVALID_OPTION } from '../../errors.ts'
import { show } from '../../options/check.ts'
import type { ThrottledLogger } from '../../logging/throttled-logger.ts'

type MessageIdPart = string | number | null | undefined

/**
 * The idempotency key of a kept message: a string, a number, or an array of them that together form
 * one id. Numbers count as their strings.
 *
 * The message has no id if any part is `undefined`, or if the last part is `null` or `''`, which
 * logs a warning. In an earlier part, such as an optional tenant, those two are ordinary values.
 *
 * So with `[null, ref]`, all anonymous clients share one set of ids. If your clients count their
 * refs instead of choosing random ones, use a session id in place of `null`.
 *
 * All processes know an id if the engine stores history. Without an engine, or with a custom log
 * that lacks `appendOnce`, only one process does, and it remembers 250,000 for all topics together.
 */
export type MessageId = MessageIdPart | readonly MessageIdPart[]

const MAX_ID_LENGTH = 128
/** 132 bits of the hash. The length is part of `NumberedMessage.mark` and of the stored formats. */
const DEDUP_KEY_LENGTH = 22

/**
 * Returns the fixed-length hash by which an id is deduplicated, or undefined if there is no id.
 * Throws FST_WEBSOCK_INVALID_OPTION.
 */
export function dedupKeyOf (id: MessageId, logger: ThrottledLogger): string | undefined {
  const parts: readonly unknown[] = Array.isArray(id) ? id : [id]
  if (parts.includes(undefined)) return undefined
  // Clients in other languages write a missing ref like this. As an id, it would make all their
  // messages duplicates of the first one.
  if (parts.at(-1) === null || parts.at(-1) === '') {
    const message = 'the `id` of a kept message is null or empty, so it is not deduplicated: ' +
      'pass a unique id, or undefined for none; this is logged once'
    logger.logThrottled('warn', {}, message, Infinity)
    return undefined
  }
  const strings = parts.map((part) => Number.isFinite(part) ? String(part) : part)
  const isValid = strings.length > 0 &&
    strings.every((part) => typeof part === 'string' || part === null)
  if (!isValid || strings.join('').length > MAX_ID_LENGTH) {
    const expected =
      `a string, a number or an array of them, with at most ${MAX_ID_LENGTH} characters in all`
    throw new FST_WEBSOCK_INVALID_OPTION('`id` of a broadcast', expected, show(id))
  }
  return hash('sha256', JSON.stringify(strings), 'base64url').slice(0, DEDUP_KEY_LENGTH)
}
