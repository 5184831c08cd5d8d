import { isRecord } from '../../wire/objects.ts'
import { FST_WEBSOCK_UNCONFIRMED, FST_WEBSOCK_UNSUBSCRIBED } from '../errors.ts'
import type { RevokeReason } from '../handler/events.ts'
import type { KeptTopic } from '../handler/topic.ts'
import { checkOptions, integer, text, withoutUndefined } from '../options/check.ts'
import type { ThrottledLogger } from '../throttled-logger.ts'
import { withTimeout } from '../with-timeout.ts'
import { channelOf, endTopicOf } from './broker/envelope.ts'
import type { Sender } from './broker/sender.ts'

export interface EndingsOwner {
  readonly log: ThrottledLogger
  readonly sender: Sender
  readonly hasEngine: boolean
  readonly knowsNodes: boolean
  readonly subscriptions: { end (topic: string, reason: Error | undefined): void }
  readonly kept: { flush (topic: KeptTopic): Promise<boolean> | undefined }
  readonly presenceTracker: { hasNodeWithoutEnd (): boolean }
  engineReady (timeoutMs: number, isReady: () => boolean): Promise<boolean>
}

/** The body of an `end` envelope. With a reason it is a revocation, and without one a clean end. */
interface EndBody {
  readonly reason?: RevokeReason
}

type Outcome = 'confirmed' | 'unconfirmed' | 'unsupported'

/** How long a call waits for the broker. */
const TIMEOUT_MS = 5_000
/** How much of that time a node that has just connected waits for the heartbeats of the others. */
const DISCOVERY_MS = 1_000

const REASON_FIELDS = {
  statusCode: [integer(400, 599)],
  code: [text(256)],
  message: [text(4_096)],
  data: [{ expected: 'any value', validate: (_value: unknown) => true }]
} as const

/**
 * Ends the subscriptions to a topic on all nodes: `app.websock.revoke` and `endJoins`.
 *
 * The `end` envelope travels on the topic's own channel, so it follows this node's broadcasts.
 */
export class Endings {
  readonly #pubsub: EndingsOwner
  /** The ends of kept topics that wait for earlier messages, and have not been sent yet. */
  readonly #unsent = new Set<Promise<boolean>>()

  constructor (pubsub: EndingsOwner) {
    this.#pubsub = pubsub
  }

  /** Fails closed: if the reason is unusable, it revokes with the default one and then rejects. */
  revoke (topic: string, reason: RevokeReason = {}): Promise<void> {
    let outcome: Promise<Outcome>
    try {
      outcome = this.#endOnAllNodes(topic, { reason: readReason(reason) })
    } catch (error) {
      outcome = this.#endOnAllNodes(topic, { reason: {} }).then(() => { throw error })
    }
    return this.#report('the revocation', topic, outcome)
  }

  endJoins (topic: string | KeptTopic): Promise<void> {
    return typeof topic === 'string'
      ? this.#report('the end', topic, this.#endOnAllNodes(topic, {}))
      : this.#report('the end', topic.name, this.#endKept(topic))
  }

  /** Handles an `end` from another node. Returns false if its body is malformed. */
  receive (topic: string, body: unknown): boolean {
    if (!isRecord(body)) return false
    const { reason } = body
    if (reason !== undefined && !isRecord(reason)) return false
    this.#pubsub.subscriptions.end(topic, reason && toError(validFieldsOf(reason)))
    return true
  }

  /** Before a shutdown, waits until every end has been handed to the engine or has failed. */
  async flush (): Promise<void> { await Promise.all(this.#unsent) }

  #endOnAllNodes (topic: string, body: EndBody): Promise<Outcome> {
    const deadline = performance.now() + TIMEOUT_MS
    return this.#end(topic, body)
      .then((outcome) => outcome === 'confirmed' ? this.#checkNodes(deadline) : outcome)
  }

  /**
   * Messages of a kept topic take another path than its end, so the end waits until they are
   * stored. If they are not, nothing ends, because a clean end is final.
   *
   * Only the joins of procedures end, and nodes that lack `end` have none. So those do not matter.
   */
  #endKept (topic: KeptTopic): Promise<Outcome> {
    const end = (): Promise<Outcome> => this.#end(endTopicOf(topic.name), {})
    const stored = this.#pubsub.kept.flush(topic)
    if (stored === undefined) return end()
    this.#unsent.add(stored)
    return stored.then((isStored) => {
      this.#unsent.delete(stored)
      return isStored ? end() : 'unconfirmed'
    })
  }

  /** Acts on this node synchronously. Throws, and does nothing, if the body cannot be encoded. */
  #end (topic: string, body: EndBody): Promise<Outcome> {
    const { sender, subscriptions } = this.#pubsub
    const encoded = sender.encode('end', body)
    // Sent first, because local subscribers run abort listeners, which may publish on the topic.
    const accepted = encoded && sender.sendConfirmed(channelOf(topic), encoded)
    subscriptions.end(topic, body.reason && toError(body.reason))
    if (accepted === undefined) return Promise.resolve('confirmed')
    return withTimeout(TIMEOUT_MS, accepted)
      .then((isAccepted) => isAccepted ? 'confirmed' : 'unconfirmed', () => 'unconfirmed')
  }

  /** Compatibility (0.5.0): its nodes drop an `end`, so their subscribers stay. */
  async #checkNodes (deadline: number): Promise<Outcome> {
    const pubsub = this.#pubsub
    if (!pubsub.hasEngine) return 'confirmed'
    const timeoutMs = Math.min(DISCOVERY_MS, deadline - performance.now())
    await pubsub.engineReady(timeoutMs, () => pubsub.knowsNodes)
    return pubsub.presenceTracker.hasNodeWithoutEnd() ? 'unsupported' : 'confirmed'
  }

  /** Logging the failure handles the rejection, so a caller need not await the promise. */
  #report (what: string, topic: string, outcome: Promise<Outcome>): Promise<void> {
    const confirmed = outcome.then((result) => {
      if (result === 'confirmed') return
      const error = new FST_WEBSOCK_UNCONFIRMED(what, topic)
      if (result === 'unsupported') {
        error.message = `A node of version 0.5.0 or earlier ignores ${what} of topic ${topic}, ` +
          'so its subscribers stay: trying again cannot help until that node is upgraded'
      }
      throw error
    })
    confirmed.catch((err: unknown) => {
      this.#pubsub.log.write('error', { err, topic }, `${what} of a topic has failed`)
    })
    return confirmed
  }
}

/** Ignores other fields, so that an error can be passed. Throws FST_WEBSOCK_INVALID_OPTION. */
function readReason (reason: RevokeReason): RevokeReason {
  return checkOptions(isRecord(reason) ? fieldsOf(reason) : reason, REASON_FIELDS, 'of revoke')
}

/** An invalid field from another node gets its default, because the revocation must still act. */
function validFieldsOf (reason: Readonly<Record<string, unknown>>): RevokeReason {
  return Object.fromEntries(Object.entries(REASON_FIELDS)
    .filter(([name, [rule]]) => rule.validate(reason[name]))
    .map(([name]) => [name, reason[name]]))
}

/** A reason also becomes that of `call.signal`, so it must be an error. */
function toError (reason: RevokeReason): Error {
  return Object.assign(new FST_WEBSOCK_UNSUBSCRIBED(), fieldsOf(reason))
}

function fieldsOf ({ statusCode, code, message, data }: RevokeReason): RevokeReason {
  return withoutUndefined({ statusCode, code, message, data })
}
