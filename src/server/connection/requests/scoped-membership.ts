import type { OutgoingFrame } from '../../../wire/frame.ts'
import type { RequestRef } from '../../../wire/reply.ts'
import {
  FST_WEBSOCK_HISTORY_UNAVAILABLE,
  FST_WEBSOCK_KEPT_TOPIC,
  FST_WEBSOCK_LIMIT_REACHED,
  FST_WEBSOCK_TOO_MANY_JOINS,
  FST_WEBSOCK_UNSUBSCRIBED
} from '../../errors.ts'
import type { Followed, KeptTopic } from '../../handler/topic.ts'
import { Membership, type MembershipOwner } from '../membership.ts'
import type { Cursor } from '../route-context.ts'
import { Joins } from './joins.ts'
import { problemOf } from './problem.ts'
import type { ReplyEncoder } from './protocol.ts'
import { entryIdOf, Join, Scope, type TrackedEntry } from './scope.ts'

export interface ScopedMembershipOwner extends MembershipOwner {
  closeSlowPeer (bufferedBytes: number): void
  report (error: unknown, callback: string): void
}

/** Creates the kind of membership that the connection's route needs. */
export function createMembership (connection: ScopedMembershipOwner): Membership {
  const { replies } = connection.route
  return replies === undefined
    ? new Membership(connection)
    : new ScopedMembership(connection, replies)
}

/**
 * The membership of a connection on a route with `replies` or `joins`. It records which scope owns
 * each subscription, cursor and presence entry, so that a request or a join can be undone. The
 * README of this folder has the rules and an example.
 */
export class ScopedMembership extends Membership<ScopedMembershipOwner> {
  readonly encoder: ReplyEncoder
  /** Resolves when all calls of `ws.append` so far have settled. */
  appendsSettled: Promise<unknown> | undefined
  /** The connection's own scope: what was added outside of requests, or by successful ones. */
  readonly #own = new Scope()
  /** Every scope that holds something, and `#own`. */
  readonly #scopes = new Set<Scope>([this.#own])
  readonly #joins = new Joins()
  /** The scope of the request whose guard or callback is running. */
  #running: Scope | undefined
  #trackCalls = 0

  constructor (connection: ScopedMembershipOwner, encoder: ReplyEncoder) {
    super(connection)
    this.encoder = encoder
  }

  // ── the life of a scope

  /**
   * Attributes everything that is added from now on to this scope. A join replaces an earlier one
   * with the same ref. Throws FST_WEBSOCK_TOO_MANY_JOINS.
   */
  begin (scope: Scope): void {
    if (scope instanceof Join) {
      this.leave(scope.ref)
      this.#joins.add(scope, this.connection.limits.maxSubscriptions)
    }
    this.#running = scope
  }

  /** Stops attributing to this scope, because its callback has returned without failing. */
  detach (scope: Scope): void {
    if (this.#running !== scope) return
    this.#running = undefined
    if (scope instanceof Join) return
    for (const [topic, cursor] of [...scope.cursors]) {
      // The connection stays entitled to a topic that it already followed, even if a task fails.
      const owner = this.#own.cursors.has(topic) ? this.#own : scope
      scope.cursors.delete(topic)
      this.#endCursors(topic)
      this.#register(owner).cursors.set(topic, cursor)
    }
  }

  /** Ends a successful request. What it added passes to the connection; a join keeps its own. */
  commit (scope: Scope): void {
    this.detach(scope)
    if (scope instanceof Join || !this.#scopes.delete(scope)) return
    const own = this.#own
    for (const topic of scope.topics) own.topics.add(topic)
    for (const [topic, cursor] of scope.cursors) own.cursors.set(topic, cursor)
    for (const [id, entry] of scope.entries) {
      if (entry.version > (own.entries.get(id)?.version ?? 0)) own.entries.set(id, entry)
    }
  }

  /** Ends a failed request or a join, and removes whatever no other scope holds. */
  rollBack (scope: Scope): void {
    if (this.#running === scope) this.#running = undefined
    if (scope instanceof Join) this.#joins.delete(scope)
    this.#release(scope)
  }

  /** Handles `{ $leave: ref }`. An unknown ref is ignored: the join may have failed meanwhile. */
  leave (ref: RequestRef): void {
    const join = this.#joins.find(ref)
    if (join !== undefined) this.rollBack(join)
  }

  #release (scope: Scope): void {
    if (!this.#scopes.delete(scope)) return
    for (const cursor of scope.cursors.values()) cursor.end()
    for (const topic of scope.topics) {
      if (this.#scopesWhere(({ topics }) => topics.has(topic)).length > 0) continue
      super.unsubscribe(topic)
      this.#discardQueued(topic)
    }
    for (const [id, entry] of scope.entries) this.#releaseEntry(id, entry)
    scope.cursors.clear()
    scope.topics.clear()
    scope.entries.clear()
  }

  /** Discards the broadcasts, infos and presence diff of a topic that are still queued. */
  #discardQueued (topic: string): void {
    const { callbackRuns, mailbox } = this.connection
    if (callbackRuns) this.connection.deferredSends.discard(topic)
    for (const item of mailbox.remove((item) => item.topic === topic)) item.onDeliver?.()
  }

  /** Removes a presence entry, or restores the meta of the scope that tracked it before. */
  #releaseEntry (id: string, released: TrackedEntry): void {
    const [newest] = [...this.#scopes]
      .flatMap(({ entries }) => entries.get(id) ?? [])
      .sort((a, b) => b.version - a.version)
    if (newest === undefined) return super.untrack(released.topic, released.key)
    const { topic, key, metaJson, version } = newest
    if (version > released.version || metaJson === released.metaJson) return
    try {
      super.track(topic, key, metaJson === undefined ? undefined : JSON.parse(metaJson))
    } catch (error) {
      // The earlier meta is larger, and other entries have since used up `maxPresenceBytes`.
      this.untrack(topic, key)
      this.connection.report(error, 'ws.track')
    }
  }

  /** Ends a join from the server's side, and tells the client. */
  #revoke (join: Join): void {
    const error = new FST_WEBSOCK_UNSUBSCRIBED()
    if (join === this.#running) {
      // The client has no reply yet, so this error becomes the reply.
      join.failure ??= error
      this.#release(join)
      return
    }
    this.rollBack(join)
    this.sendJoinFrame(this.encoder.ended(join.ref, problemOf(error)))
  }

  /**
   * Sends the reply to a join, or its end. A client that missed one would wait forever, so where
   * `slowPeer: 'drop'` drops it, the connection closes instead and the client joins again.
   */
  sendJoinFrame (frame: OutgoingFrame): void {
    const { queue } = this.connection.transport
    const droppedBefore = queue.droppedMessages
    queue.sendResult(frame)
    if (queue.droppedMessages > droppedBefore) this.connection.closeSlowPeer(queue.bufferedBytes)
  }

  // ── the methods of `ws`

  override subscribe (topic: string): void {
    try {
      super.subscribe(topic)
    } catch (error) {
      const isLimit = error instanceof FST_WEBSOCK_LIMIT_REACHED
      if (!isLimit || !(this.#running instanceof Join)) throw error
      // That error is a 500, which the client would retry forever.
      const max = this.connection.limits.maxSubscriptions
      throw new FST_WEBSOCK_TOO_MANY_JOINS(max, 'subscriptions (`maxSubscriptions`)')
    }
    this.#current.topics.add(topic)
  }

  override unsubscribe (topic: string): void {
    const holders = this.#scopesWhere(({ topics }) => topics.has(topic))
    for (const scope of holders) scope.topics.delete(topic)
    super.unsubscribe(topic)
    // What arrived through the connection's own subscription is still delivered, as on any route.
    if (holders.length > 0 && !holders.includes(this.#own)) this.#discardQueued(topic)
    for (const scope of holders) if (scope instanceof Join) this.#revoke(scope)
  }

  override track (topic: string, key: string, meta: unknown): void {
    super.track(topic, key, meta)
    const entry = { topic, key, metaJson: JSON.stringify(meta), version: ++this.#trackCalls }
    this.#current.entries.set(entryIdOf(topic, key), entry)
  }

  override untrack (topic: string, key: string): void {
    super.untrack(topic, key)
    const id = entryIdOf(topic, key)
    for (const { entries } of this.#scopes) entries.delete(id)
  }

  override unfollow (topic: string): void {
    this.#endCursors(topic)
    for (const scope of this.#scopesWhere(({ cursors }) => cursors.has(topic))) {
      if (scope instanceof Join) this.#revoke(scope)
    }
  }

  override end (): void {
    for (const { cursors } of this.#scopes) for (const cursor of cursors.values()) cursor.end()
  }

  // ── cursors

  protected override addCursor (topic: KeptTopic): Cursor {
    const scope = this.#current
    const { name } = topic
    if (scope instanceof Join) return this.#addJoinCursor(topic, scope)
    if (!scope.cursors.has(name) && !this.#own.cursors.has(name)) {
      this.checkCursorLimit([...this.#scopes].reduce((sum, { cursors }) => sum + cursors.size, 0))
    }
    const cursor = this.connection.route.topics.follow(topic, this.connection)
    // A request replaces an earlier cursor only when it has succeeded: see `detach`.
    if (scope === this.#own) this.#endCursors(name)
    else scope.cursors.get(name)?.end()
    scope.cursors.set(name, cursor)
    return cursor
  }

  #addJoinCursor (topic: KeptTopic, join: Join): Cursor {
    if (join.cursorTag !== undefined) {
      throw new FST_WEBSOCK_KEPT_TOPIC(topic.name, 'cannot be followed by a join that already ' +
        'follows a kept topic, because a join has one position: declare a second join for it')
    }
    const tag = this.#joins.findFreeTag(topic.name)
    const cursor = this.connection.route.topics.follow(topic, this.connection, tag)
    join.cursorTag = tag
    join.cursors.set(topic.name, cursor)
    return cursor
  }

  /** In a join, an outage fails only that join, and its reply waits for the position. */
  protected override awaitPosition (topic: string, found: Promise<Followed>): Promise<Followed> {
    const join = this.#running
    if (!(join instanceof Join)) return super.awaitPosition(topic, found)
    const followed = found.then((result) => {
      join.followed = result
      return result
    }, (cause: unknown) => {
      join.failure ??= Object.assign(new FST_WEBSOCK_HISTORY_UNAVAILABLE(topic), { cause })
      throw join.failure
    })
    this.connection.deferredSends.delayResultUntil(followed)
    return followed
  }

  /** Ends the cursors of a topic, except those of joins, which are independent of each other. */
  #endCursors (topic: string): void {
    for (const scope of this.#scopes) {
      if (scope instanceof Join) continue
      scope.cursors.get(topic)?.end()
      scope.cursors.delete(topic)
    }
  }

  // ── finding scopes

  /** The scope that owns what is added now. */
  get #current (): Scope { return this.#register(this.#running ?? this.#own) }

  #register (scope: Scope): Scope {
    this.#scopes.add(scope)
    return scope
  }

  #scopesWhere (matches: (scope: Scope) => boolean): Scope[] {
    return [...this.#scopes].filter(matches)
  }
}
