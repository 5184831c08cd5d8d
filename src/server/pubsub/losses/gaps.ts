import { Listener } from '../listener.ts'
import type { Subscriber } from '../subscriptions.ts'

/** How many connections run `handleGap` at a time. Each may query a database. */
const MAX_CONCURRENT = 50
/** A `handleGap` that takes longer than this frees its slot for the next connection. */
const SLOT_TIMEOUT_MS = 5_000
/** A connection that is closed for its gap holds a slot this long, so 1,000 close per second. */
const RECONNECT_SLOT_MS = 50

type Notified = Pick<Subscriber<unknown>, 'notify' | 'hasHandleGap' | 'reconnect'>

export interface GapsOwner<S> {
  /** Iterates over the topics of a subscriber, and reflects changes that happen meanwhile. */
  topicsOf (subscriber: S): Iterator<string>
  /** True if the subscriber has this topic, and the broker has not confirmed it. */
  isMissing (topic: string, subscriber: S): boolean
}

interface Gap {
  /** Since when publications may have been missed, in ms of `performance.now()`. */
  since: number
  /** The missing topic at which the last search stopped, and the topics after it. */
  search: { readonly topic: string, readonly rest: Iterator<string> } | undefined
  readonly onNotify: (() => void) | undefined
  /** Set while the loss is only suspected. */
  retry: (() => void) | undefined
}

/**
 * The pending gap notifications.
 *
 * A subscriber is notified once per gap, and only when all its topics are subscribed again, so
 * that state which it then reloads from a database is complete. Listeners are notified immediately.
 * Connections are notified a few at a time, to avoid a thundering herd. One without `handleGap` is
 * closed instead, so that its client reconnects.
 *
 * The broker confirms topics over many turns of the event loop. The work of each turn therefore
 * depends only on what has changed in it, and not on the number of subscribers or their topics.
 */
export class Gaps<S extends Notified> {
  readonly #owner: GapsOwner<S>
  readonly #gaps = new Map<S, Gap>()
  /** The subscribers that the next `notify` considers. */
  readonly #changed = new Set<S>()
  /** The connections that wait for a slot. */
  readonly #queue = new Set<S>()
  /** Kept between calls, because a new iterator would step over every deleted element again. */
  #queueReader: Iterator<S, undefined> | undefined
  readonly #slots = new Set<NodeJS.Timeout>()

  constructor (owner: GapsOwner<S>) {
    this.#owner = owner
  }

  get size (): number { return this.#gaps.size }

  /** Of two gaps, the earlier start counts. `onNotify` runs when it is the subscriber's turn. */
  add (subscriber: S, since: number, onNotify?: () => void): void {
    if (!this.extend(subscriber, since)) {
      this.#gaps.set(subscriber, { since, search: undefined, onNotify, retry: undefined })
    }
    this.#changed.add(subscriber)
  }

  /** Like `add`, for a loss that is only suspected. `retry` runs if `handleGap` fails. */
  addSuspected (subscriber: S, since: number, retry: () => void): void {
    const gap = this.#gaps.getOrInsertComputed(subscriber, () =>
      ({ since, search: undefined, onNotify: undefined, retry }))
    gap.since = Math.min(since, gap.since)
    this.#changed.add(subscriber)
  }

  /** Adds a known loss to the subscriber's gap. Returns false if it has none. */
  extend (subscriber: S, since: number): boolean {
    const gap = this.#gaps.get(subscriber)
    if (gap === undefined) return false
    gap.since = Math.min(since, gap.since)
    gap.retry = undefined
    return true
  }

  /**
   * Call it when a topic of a subscriber is no longer missing. Returns true if the subscriber has a
   * gap, so that `notify` must follow.
   */
  reconsider (subscriber: S): boolean {
    const hasGap = this.#gaps.has(subscriber)
    if (hasGap) this.#changed.add(subscriber)
    return hasGap
  }

  delete (subscriber: S): void {
    if (!this.#gaps.delete(subscriber)) return
    this.#changed.delete(subscriber)
    this.#queue.delete(subscriber)
  }

  /** Notifies the subscribers whose topics have now all been subscribed at the broker. */
  notify (): void {
    for (const subscriber of this.#changed) {
      if (subscriber instanceof Listener) this.#notifyIfComplete(subscriber)
      else this.#queue.add(subscriber)
    }
    this.#changed.clear()
    this.#fillSlots()
  }

  #fillSlots (): void {
    while (this.#slots.size < MAX_CONCURRENT) {
      const { value: subscriber } = (this.#queueReader ??= this.#queue.values()).next()
      if (subscriber === undefined) {
        this.#queueReader = undefined
        return
      }
      this.#queue.delete(subscriber)
      this.#notifyIfComplete(subscriber)
    }
  }

  #notifyIfComplete (subscriber: S): void {
    const gap = this.#gaps.get(subscriber)
    if (gap === undefined || this.#hasMissingTopic(subscriber, gap)) return
    this.delete(subscriber)
    gap.onNotify?.()
    const done = (): void => {
      clearTimeout(slot)
      if (this.#slots.delete(slot)) this.#fillSlots()
    }
    const reconnects = mustReconnect(subscriber)
    const slot = setTimeout(done, reconnects ? RECONNECT_SLOT_MS : SLOT_TIMEOUT_MS).unref()
    // A getter, because the notification may wait in the mailbox while the gap grows older.
    const info = { get ms () { return Math.ceil(performance.now() - gap.since) } }
    const message = { type: 'gap', info, done, retry: gap.retry } as const
    const hasBegun = reconnects ? subscriber.reconnect?.() : subscriber.notify(message)
    if (hasBegun === true) this.#slots.add(slot)
    else clearTimeout(slot)
  }

  /** Continues the last search. At its end it starts over, as a topic may have been lost again. */
  #hasMissingTopic (subscriber: S, gap: Gap): boolean {
    const { search } = gap
    if (search !== undefined && this.#owner.isMissing(search.topic, subscriber)) return true
    gap.search = (search && this.#findMissing(subscriber, search.rest)) ??
      this.#findMissing(subscriber, this.#owner.topicsOf(subscriber))
    return gap.search !== undefined
  }

  #findMissing (subscriber: S, topics: Iterator<string>): Gap['search'] {
    for (let next = topics.next(); next.done !== true; next = topics.next()) {
      if (this.#owner.isMissing(next.value, subscriber)) return { topic: next.value, rest: topics }
    }
    return undefined
  }
}

/** True for a connection that gets over a gap only by reconnecting. */
export function mustReconnect (subscriber: Notified): boolean {
  return subscriber.reconnect !== undefined && subscriber.hasHandleGap !== true
}
