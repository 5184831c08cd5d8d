import { createHash } from 'node:crypto'
import { getOrAdd } from '../../maps.ts'
import type { ThrottledLogger } from '../../throttled-logger.ts'
import { publicNameOf } from './topic-config.ts'
import type { PendingAppend } from './topic-queue.ts'
import type { OutgoingEntry } from './writer.ts'

/** How long after a message was stored its retry is still recognized. */
const MATCH_WINDOW_MS = 12_000

/** A broadcast that resolved with undefined. */
interface Unconfirmed {
  readonly pending: PendingAppend
  /** The application may have changed the object since. */
  readonly payloadHash: string
}

/**
 * Recognizes the retry of a broadcast that has no `id`.
 *
 * Compatibility (0.3.0): that release did not buffer messages, so its programs broadcast again when
 * the result is undefined. Without this class, every such retry would be stored as a duplicate.
 *
 * A call is a retry if it passes the same object, with the same content, as a call that resolved
 * with undefined. Each undefined accounts for one retry. A constant message looks the same, so a
 * match is logged, and is made only while the first message is pending or has just been stored.
 */
export class RetryMatcher {
  /** By the application's object and the topic's name, oldest first. */
  readonly #unconfirmed = new WeakMap<object, Map<string, Unconfirmed[]>>()
  readonly #logger: ThrottledLogger

  constructor (logger: ThrottledLogger) {
    this.#logger = logger
  }

  /** Records that a broadcast has resolved with undefined. */
  remember (message: object, { config, payload }: OutgoingEntry, pending: PendingAppend): void {
    const byTopic = this.#unconfirmed.get(message) ?? new Map<string, Unconfirmed[]>()
    this.#unconfirmed.set(message, byTopic)
    getOrAdd(byTopic, config.name, () => []).push({ pending, payloadHash: hashOf(payload) })
  }

  /** Returns the earlier message that this broadcast retries, if there is one. */
  match (message: object, { config, payload }: OutgoingEntry): PendingAppend | undefined {
    const byTopic = this.#unconfirmed.get(message)
    const candidates = byTopic?.get(config.name)
    if (candidates === undefined) return undefined
    const payloadHash = hashOf(payload)
    const index = candidates.findIndex((candidate) =>
      candidate.payloadHash === payloadHash && isRecent(candidate.pending))
    const match = candidates[index]
    // Retries come in the order of their calls, so earlier candidates will not be retried.
    candidates.splice(0, match === undefined ? candidates.length : index + 1)
    if (candidates.length === 0) byTopic?.delete(config.name)
    if (match === undefined) return undefined
    this.#logger.logThrottled(
      'warn',
      { topic: publicNameOf(config) },
      'a kept broadcast was treated as a retry and not stored again: give each message an `id`'
    )
    return match.pending
  }
}

function isRecent ({ outcome }: PendingAppend): boolean {
  if (outcome === undefined) return true
  return outcome !== 'lost' && performance.now() - outcome.storedAt <= MATCH_WINDOW_MS
}

function hashOf (payload: Uint8Array): string {
  return createHash('sha256').update(payload).digest('base64url')
}
