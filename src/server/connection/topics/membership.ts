import { closeCodes } from '../../../wire/close-codes.ts'
import type { Position } from '../../../wire/position.ts'
import { FIXED_WAIT } from '../../scheduling/broker-timeout.ts'
import { copyString } from '../../values/bytes.ts'
import { FST_WEBSOCK_KEPT_TOPIC, FST_WEBSOCK_LIMIT_REACHED } from '../../errors.ts'
import { ignoreRejection } from '../../foreign-value.ts'
import type { SystemMessage } from '../../handler/events.ts'
import type { Closing } from '../../handler/ref.ts'
import type { AppendOptions } from '../../handler/topic-context.ts'
import { isKeptTopic, type Followed, type KeptTopic } from '../../handler/topic.ts'
import { resolveOptions } from '../../options/check.ts'
import { FOLLOW_OPTIONS } from '../../options/options.ts'
import type { AskLimits } from '../../questions.ts'
import type { PreparedMessage } from '../../transport/prepared-message.ts'
import type { Calls } from '../calls.ts'
import type { Cursor, MessageGroup, TopicMember } from '../ports.ts'
import type { DeferredSends } from '../deferred-sends.ts'
import type { ConnectionItem } from '../mailbox/dispatch.ts'
import type { PendingQuestions } from '../pending-questions.ts'
import { Scopes, type ScopesOwner } from '../scopes/scopes.ts'
import type { SpinGuard } from '../spin-guard.ts'
import { isTemporary, MESSAGES_MISSED, Revoker, type RevokerOwner } from './revoker.ts'

export type MembershipOwner = ScopesOwner & RevokerOwner & {
  readonly deferredSends: DeferredSends
  readonly pendingSends: DeferredSends | undefined
  readonly startedCalls: Calls | undefined
  readonly questions: PendingQuestions
  readonly spinGuard: SpinGuard
  offerItem (item: ConnectionItem): boolean
  notify (message: SystemMessage): ConnectionItem | undefined
  drained (): Promise<boolean>
  fail (error: unknown, code: number, reason?: string): void
}

/** The result of `ws.follow` on a connection that is closing. */
const notFollowing = (): Followed => ({ recovered: false, position: '' })

/**
 * A connection's part in pub/sub. It implements the methods of `ws` for topics, history and
 * presence, and is the subscriber that pub/sub delivers to. Created on first use.
 *
 * On a route with procedures, `ws` shares limits and presence entries with the calls: see
 * `scopes/`. On other routes, subscriptions and presence entries go straight to pub/sub.
 */
export class Membership implements TopicMember {
  readonly #connection: MembershipOwner
  #scopes: Scopes | undefined
  #revoker: Revoker | undefined

  constructor (connection: MembershipOwner) {
    this.#connection = connection
  }

  get scopes (): Scopes { return (this.#scopes ??= new Scopes(this.#connection, this)) }
  get #hasCalls (): boolean { return this.#connection.route.hasProcedures }

  // ── topics

  /** Subscribes to a topic. During a callback, its broadcasts are deferred until the result. */
  subscribe (name: string): void {
    const { callbackRuns, limits: { maxSubscriptions: max }, route } = this.#connection
    if (!this.#connection.mayAcquire('topic')) return
    const topic = copyString(name)
    if (!this.#hasCalls) route.topics.subscribe(topic, this, max)
    else if (!this.scopes.subscriptions.hold(this.scopes.own, topic)) {
      throw new FST_WEBSOCK_LIMIT_REACHED(max, 'subscriptions', 'maxSubscriptions')
    }
    if (callbackRuns) this.#connection.deferredSends.topics.add(topic)
  }

  /** A copy of the names that `ws` has subscribed to. */
  get topics (): Set<string> { return new Set(this.#connection.route.topics.topicsOf(this)) }

  /** Also revokes the joins and streams that hold the topic. */
  unsubscribe (topic: string): void {
    this.#connection.pendingSends?.topics.withdraw(topic)
    this.leave(topic)
    this.#connection.startedCalls?.revoke(topic)
  }

  /** Ends the subscription of `ws`, and leaves those of calls alone. */
  leave (topic: string): void {
    this.#connection.pendingSends?.flushOldTopic(topic)
    if (this.#hasCalls) this.scopes.subscriptions.find(this.scopes.own, topic)?.release()
    else this.#connection.route.topics.unsubscribe(topic, this)
  }

  async subscriptionReady (topic: string): Promise<boolean> {
    const isReady = await this.#connection.route.topics.subscriptionReady(topic, this)
    return isReady || this.#connection.spinGuard.yieldIfLooping(false)
  }

  // ── revocations

  /** Implements `ws.revokeOn`. A client that has left may still have messages in the mailbox. */
  revokeOn (topic: string): void {
    if (!this.#connection.mayAcquire('revoker')) return
    this.#revoker ??= new Revoker(this.#connection)
    this.#revoker.add(topic)
  }

  /** Called when no further message of the client can be handled. */
  releaseRevoker (): void {
    if (this.#revoker !== undefined) this.#connection.route.topics.unsubscribeAll(this.#revoker)
  }

  // ── presence

  track (topic: string, key: string, meta: unknown): void {
    const { id, limits, route } = this.#connection
    if (!this.#connection.mayAcquire('topic')) return
    if (this.#hasCalls) this.scopes.entries.track(this.scopes.own, topic, key, meta)
    else route.topics.track(topic, key, meta, id, limits.maxPresenceBytes)
  }

  untrack (topic: string, key: string): void {
    if (this.#hasCalls) this.scopes.entries.untrack(topic, key)
    else this.#connection.route.topics.untrack(topic, key, this.#connection.id)
  }

  // ── history

  /** Like `store`, and delays the running callback's result until the message is stored. */
  append (topic: KeptTopic, message: unknown, id: AppendOptions['id']): Promise<Position> {
    const connection = this.#connection
    const appended = this.store(topic, message, id)
    if (connection.callbackRuns) connection.deferredSends.delayResultUntil(appended)
    // The close reports the failure, so a handler need not await the promise.
    else ignoreRejection(appended)
    return appended
  }

  /**
   * Adds a message to a kept topic.
   *
   * If the broker does not confirm it, the connection closes before anything can acknowledge it.
   * That also drops the queued messages, so that none overtakes it when the client retries them.
   */
  store (topic: KeptTopic, message: unknown, id: AppendOptions['id']): Promise<Position> {
    const connection = this.#connection
    checkAppendable(topic)
    return connection.route.topics.append(topic, message, id).catch((error: unknown) => {
      connection.fail(error, closeCodes.tryAgainLater, 'broker away')
      throw error
    })
  }

  /**
   * Follows a kept topic from the position `since`, replacing any earlier cursor for that topic.
   * The replayed messages are sent after the running callback's result.
   *
   * Invalid arguments throw synchronously, so that they are noticed even if nobody awaits the
   * promise. If the broker is unavailable for 2 s, the promise rejects.
   */
  follow (topic: KeptTopic, since: unknown, lastOption: number): Promise<Followed> {
    const { callbackRuns } = this.#connection
    if (!this.#connection.mayAcquire('topic')) {
      return this.#connection.spinGuard.yieldIfLooping(notFollowing())
    }
    if (!isKeptTopic(topic)) {
      throw new FST_WEBSOCK_KEPT_TOPIC(String(topic), 'cannot be followed, because it keeps no ' +
        'messages: create it with `topic(name, { keep: { messages, ms } })`')
    }
    const { last } = resolveOptions({ last: lastOption }, FOLLOW_OPTIONS, 'of ws.follow')
    const cursor = this.scopes.cursors.open(this.scopes.own, topic, this)
    // The position is often a part of the URL.
    const ownSince = typeof since === 'string' ? copyString(since) : ''
    const position = cursor.find(ownSince, last, FIXED_WAIT)
    const found = this.#closeInOutage(position)
    if (callbackRuns) this.#connection.deferredSends.cursors.push(cursor)
    // The empty rejection handler lets a handler ignore the promise. The error has been acted on.
    found.then(() => { if (!callbackRuns) this.#startSoon(cursor) }, () => {})
    return found
  }

  #closeInOutage (position: Promise<Followed>): Promise<Followed> {
    return position.catch((error: unknown) => {
      // Another `follow` may already have closed it for the same outage. Report only one error.
      if (this.#connection.isClosing) return notFollowing()
      this.#connection.fail(error, closeCodes.tryAgainLater, 'broker away')
      throw error
    })
  }

  /** Starts the replay at the end of the turn, so that the caller can send the position first. */
  #startSoon (cursor: Cursor): void {
    this.#connection.io.loop.atEndOfTurn({ endTurn: () => cursor.start() })
  }

  unfollow (topic: string): void { this.#scopes?.unfollow(topic) }

  get isFollowing (): boolean { return this.#scopes?.isFollowing === true }

  /** Whether missed messages are being replayed. The test helper `drive` waits for that. */
  get isReplaying (): boolean { return this.#scopes?.isReplaying === true }

  /** Stops all cursors. Called when the connection starts closing. */
  endCursors (): void { this.#scopes?.endCursors() }

  // ── called by pub/sub, whose `Subscriber`, `Follower` and `Addressee` document each member

  get id (): string { return this.#connection.id }
  get group (): MessageGroup { return this.#connection.route }
  get requestedAt (): number { return this.#connection.options.requestedAt }
  get hasHandleGap (): boolean { return this.#connection.route.handler.handleGap !== undefined }

  /** The topic is empty for an info from a ref. */
  postInfo (input: unknown, topic: string): boolean {
    const item: ConnectionItem = { callback: 'handleInfo', input, isRelayed: true }
    const held = this.#connection.pendingSends?.topics
    if (held?.hasEnded(topic) === true || !this.#connection.offerItem(item)) return false
    held?.addItem(topic, item)
    return true
  }

  notify (message: SystemMessage): boolean {
    const topic = message.type === 'presence' ? message.info.topic : ''
    const held = this.#connection.pendingSends?.topics
    if (held?.hasEnded(topic) === true) return false
    const item = this.#connection.notify(message)
    if (item !== undefined) held?.addItem(topic, item)
    return item !== undefined
  }

  broadcast (message: PreparedMessage, topic: string): void {
    const { pendingSends, transport } = this.#connection
    if (pendingSends?.holdBroadcast(message, topic) !== true) transport.queue.broadcast(message)
  }

  /** Handles `app.websock.revoke` and `endJoins`, without waiting for the mailbox. */
  endTopic (topic: string, reason: Error | undefined): void {
    const held = this.#connection.pendingSends?.topics
    // The clean end of `endJoins` follows the earlier broadcasts.
    if (reason !== undefined) held?.withdraw(topic)
    else if (held?.end(topic) === true) return
    this.leave(topic)
  }

  endFollowing (topic: string, reason: Error): void {
    this.unfollow(topic)
    if (isTemporary(reason)) this.reconnect()
  }

  sendIfReady (message: PreparedMessage): boolean {
    return this.#connection.transport.queue.offer(message)
  }

  drained (): Promise<boolean> { return this.#connection.drained() }

  /** Handles a gap without `handleGap`: the hooks and `init` then check and load again. */
  reconnect (): boolean { return this.#connection.closer.shutdown.restart(MESSAGES_MISSED) }
  /** The next message of a kept topic has expired. That is a gap like any other. */
  closeForMissedMessages (): void { this.reconnect() }
  closeSoon (code: number, reason: string): void {
    this.#connection.closer.app.kick({ code, reason })
  }

  replace (): Closing { return this.#connection.closer.replace() }

  async ask (question: unknown, limits: AskLimits, ref?: string): Promise<unknown> {
    try {
      return await this.#connection.questions.ask(question, limits, ref)
    } catch (error) {
      await this.#connection.spinGuard.yieldIfLooping(undefined)
      throw error
    }
  }
}

/** Throws FST_WEBSOCK_KEPT_TOPIC unless the topic has a history. */
export function checkAppendable (topic: KeptTopic): void {
  if (isKeptTopic(topic)) return
  throw new FST_WEBSOCK_KEPT_TOPIC(String(topic), 'cannot be appended to, because it keeps ' +
    'no messages: create it with `topic(name, { keep: { messages, ms } })`')
}
