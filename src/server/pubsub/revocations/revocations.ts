import { setTimeout as delay } from 'node:timers/promises'
import { isRecord } from '../../../wire/objects.ts'
import { FST_WEBSOCK_UNCONFIRMED } from '../../errors.ts'
import type { RevokeReason } from '../../handler/events.ts'
import type { KeptTopic } from '../../handler/topic.ts'
import { setNewest } from '../../maps.ts'
import type { ThrottledLogger } from '../../logging/throttled-logger.ts'
import { withTimeout } from '../../scheduling/with-timeout.ts'
import type { Bridge } from '../broker/bridge.ts'
import {
  channelOf, encodeNotice, END, endTopicOf, nameOf, PRESENCE, TOPIC
} from '../broker/envelope.ts'
import type { Sender } from '../broker/sender.ts'
import { Confirmations } from './confirmations.ts'
import { RecentRevocations } from './recent-revocations.ts'
import { readReason, toError, validFieldsOf } from './revoke-reason.ts'

export interface RevocationsOwner {
  readonly node: string
  readonly log: ThrottledLogger
  readonly sender: Sender
  readonly knowsNodes: boolean
  readonly receivesDirectly: boolean
  readonly heartbeats: {
    readonly areAllKnown: boolean
    readonly peers: { readonly active: readonly string[] }
  }
  readonly subscriptions: { end (topic: string, reason: Error | undefined): void }
  readonly kept: { flush (topic: KeptTopic): Promise<boolean> | undefined }
  followersOf (name: string): Iterable<{ endFollowing (name: string, reason: Error): void }>
}

interface Revocation {
  readonly topic: string
  readonly reason: RevokeReason
  /** Unique on the node that has sent it. */
  readonly id: number
}

/** True if it is confirmed, and false if the broker has not. Otherwise, the nodes that have not. */
type Outcome = boolean | string

/** How long a call waits for its confirmation. */
const TIMEOUT_MS = 5_000
/** How often a node that has just connected checks whether it knows the others. */
const DISCOVERY_POLL_MS = 10
/** How long the copy for all nodes waits for the one that follows the topic's broadcasts. */
const ORDER_MS = 500
/** The copies of a revocation arrive close to each other, so few need to be remembered. */
const MAX_APPLIED = 10_000

const UNKNOWN_NODE = 'one that only other nodes have heard'

/**
 * Ends the subscriptions to a topic on all nodes: `app.websock.revoke` and `endJoins`. The README
 * of this folder explains the messages.
 */
export class Revocations {
  readonly recent = new RecentRevocations()
  readonly confirmations: Confirmations
  readonly #pubsub: RevocationsOwner
  readonly #bridge: Bridge | undefined
  /** What a shutdown waits for: ends that have not been sent, and unconfirmed revocations. */
  readonly #pending = new Set<Promise<unknown>>()
  /** The revocations of other nodes, by node and id. */
  readonly #applied = new Map<string, true>()
  #lastId = 0
  /** Shared, because a job may revoke thousands of topics while it starts. */
  #nextPoll: Promise<void> | undefined

  constructor (pubsub: RevocationsOwner, bridge: Bridge | undefined) {
    this.#pubsub = pubsub
    this.#bridge = bridge
    this.confirmations = new Confirmations(pubsub.sender)
  }

  // ── Calls on this node

  /** Fails closed: if the reason is unusable, it revokes with the default one and then rejects. */
  revoke (topic: string, reason: RevokeReason = {}): Promise<void> {
    const id = ++this.#lastId
    let outcome: Promise<Outcome>
    try {
      outcome = this.#revoke({ topic, id, reason: readReason(reason) })
    } catch (error) {
      outcome = this.#revoke({ topic, id, reason: {} }).then(() => { throw error })
    }
    return this.#report('the revocation', topic, outcome)
  }

  endJoins (topic: string | KeptTopic): Promise<void> {
    return typeof topic === 'string'
      ? this.#report('the end', topic, this.#end(topic))
      : this.#report('the end', topic.name, this.#endKept(topic))
  }

  /** Before a shutdown, waits for the pending calls. */
  async flush (): Promise<void> { await Promise.all(this.#pending) }

  /** Acts on this node synchronously. Throws, and does nothing, if the reason cannot be encoded. */
  #revoke (revocation: Revocation): Promise<Outcome> {
    const { topic, reason, id } = revocation
    const { sender } = this.#pubsub
    const encoded = sender.encode('end', { reason, id })
    // Sent first, because local subscribers run abort listeners, which may publish on the topic.
    const accepted = this.#publish(TOPIC + topic, encoded)
    sender.send(END + topic, encoded, true)
    const confirmed = this.#track(this.#confirmOnAllNodes(revocation))
    this.#apply(topic, reason)
    return accepted.then((isAccepted) => isAccepted && confirmed)
  }

  /** A node without a subscriber needs the revocation too, because a check may be in progress. */
  async #confirmOnAllNodes ({ topic, reason, id }: Revocation): Promise<Outcome> {
    if (this.#bridge === undefined) return true
    const pubsub = this.#pubsub
    const { heartbeats, node, sender } = pubsub
    const deadline = performance.now() + TIMEOUT_MS
    const body = { topic, id, reason: { ...reason, data: undefined } }
    const encoded = encodeNotice('revocation', node, body)
    const isConnected = (): boolean => pubsub.knowsNodes && pubsub.receivesDirectly
    if (!isConnected() && !await this.#poll(isConnected, deadline)) return false
    if (!heartbeats.areAllKnown) {
      // The nodes that are known need not wait. All confirm the second copy.
      sender.send(PRESENCE, encoded, true)
      if (!await this.#poll(() => heartbeats.areAllKnown, deadline)) return UNKNOWN_NODE
    }
    if (!sender.send(PRESENCE, encoded, true)) return false
    const leftMs = Math.max(0, deadline - performance.now())
    const silent = await this.confirmations.collect(id, heartbeats.peers.active, leftMs)
    return silent.length === 0 || silent.join(', ')
  }

  /** Resolves with false at the deadline, or as soon as the broker is unavailable. */
  async #poll (isDone: () => boolean, deadline: number): Promise<boolean> {
    while (!isDone()) {
      if (this.#bridge?.isDown === true || performance.now() >= deadline) return false
      await (this.#nextPoll ??= delay(DISCOVERY_POLL_MS).then(() => { this.#nextPoll = undefined }))
    }
    return true
  }

  /**
   * Messages of a kept topic take another path than its end, so the end waits until they are
   * stored. If they are not, nothing ends, because a clean end is final.
   */
  #endKept (topic: KeptTopic): Promise<Outcome> {
    const end = (): Promise<Outcome> => this.#end(endTopicOf(topic.name))
    const stored = this.#pubsub.kept.flush(topic)
    return stored === undefined ? end() : this.#track(stored).then((isStored) => isStored && end())
  }

  /** Acts on this node synchronously. */
  #end (topic: string): Promise<Outcome> {
    const { sender, subscriptions } = this.#pubsub
    const accepted = this.#publish(channelOf(topic), sender.encode('end', {}))
    subscriptions.end(topic, undefined)
    return accepted
  }

  /** Resolves with true when the broker has accepted the envelope, or if there is no engine. */
  #publish (channel: string, encoded: Buffer | undefined): Promise<boolean> {
    if (encoded === undefined) return Promise.resolve(true)
    const accepted = this.#pubsub.sender.sendConfirmed(channel, encoded)
    return withTimeout(TIMEOUT_MS, accepted).catch(() => false)
  }

  #track<Result> (pending: Promise<Result>): Promise<Result> {
    this.#pending.add(pending)
    void pending.then(() => this.#pending.delete(pending))
    return pending
  }

  /** Logging the failure handles the rejection, so a caller need not await the promise. */
  #report (what: string, topic: string, outcome: Promise<Outcome>): Promise<void> {
    const confirmed = outcome.then((result) => {
      if (result === true) return
      const error = new FST_WEBSOCK_UNCONFIRMED(what, topic)
      if (result !== false) error.message = describeSilence(topic, result)
      throw error
    })
    confirmed.catch((err: unknown) => {
      this.#pubsub.log.write('error', { err, topic }, `${what} of a topic has failed`)
    })
    return confirmed
  }

  // ── Messages from other nodes

  /** Handles an `end`. Returns false if its body is malformed. */
  receive (node: string, topic: string, body: unknown): boolean {
    if (!isRecord(body)) return false
    const { reason, id } = body
    if (reason === undefined) this.#pubsub.subscriptions.end(topic, undefined)
    else if (typeof id !== 'number' || !isRecord(reason)) return false
    else this.#applyOnce(node, { topic: nameOf(topic), reason: validFieldsOf(reason), id })
    return true
  }

  /** Handles the copy of a revocation that goes to all nodes. Returns false if it is malformed. */
  receiveRevocation (node: string, body: unknown): boolean {
    if (!isRecord(body)) return false
    const { topic, reason, id } = body
    if (typeof topic !== 'string' || typeof id !== 'number' || !isRecord(reason)) return false
    const apply = (): void => this.#applyOnce(node, { topic, reason: validFieldsOf(reason), id })
    const expectsCopy = !this.#applied.has(keyOf(node, id)) &&
      [TOPIC, END].some((prefix) => this.#bridge?.isSubscribed(prefix + topic))
    if (expectsCopy) setTimeout(apply, ORDER_MS).unref()
    else apply()
    return true
  }

  /** A later copy must not end what was subscribed after the first. */
  #applyOnce (node: string, { topic, reason, id }: Revocation): void {
    const key = keyOf(node, id)
    this.confirmations.confirm(node, id)
    if (this.#applied.has(key)) return
    setNewest(this.#applied, key, true, MAX_APPLIED)
    this.#apply(topic, reason)
  }

  /** Revokes the plain topic and the kept topic of a name. */
  #apply (topic: string, reason: RevokeReason): void {
    const { subscriptions } = this.#pubsub
    const error = toError(reason)
    this.recent.add(topic)
    subscriptions.end(topic, error)
    subscriptions.end(endTopicOf(topic), error)
    for (const follower of this.#pubsub.followersOf(topic)) follower.endFollowing(topic, error)
  }
}

function keyOf (node: string, id: number): string { return `${node}.${id}` }

function describeSilence (topic: string, nodes: string): string {
  return `These nodes have not confirmed the revocation of topic ${topic}: ${nodes}. ` +
    'Try again: each has crashed, is stalled, or is cut off from the broker'
}
