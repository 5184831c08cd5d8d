import type { QueueOptions } from './types.ts'

export interface Queued {
  /** In bytes. */
  readonly size: number
  /** For the pace it counts as at least so many messages. Default: 1. */
  readonly weight?: number
  /** The neighbours in the queue. `next` is undefined outside of a queue. */
  next?: Queued | undefined
  previous?: Queued
}

/**
 * A queue, first in first out, that is bounded by count and bytes. A linked list, so that no
 * operation takes longer in a long queue.
 */
export class BoundedQueue<T extends Queued> {
  readonly #options: QueueOptions
  /** The end of the list is its beginning, too. */
  readonly #end = { size: 0 } as T
  #length = 0
  #bytes = 0

  constructor (options: QueueOptions = {}) {
    this.#options = options
    this.#end.next = this.#end.previous = this.#end
  }

  /** Returns the items that were removed to make room. Undefined when the item was refused. */
  add (item: T): T[] | undefined {
    const { maxMessages = 1024, maxBytes = 1_000_000, policy = 'refuse' } = this.#options
    const gone: T[] = []
    if (item.size > maxBytes || maxMessages < 1) return
    while (this.#length >= maxMessages || this.#bytes + item.size > maxBytes) {
      if (policy === 'refuse') return
      const last = this.#end[policy === 'drop-oldest' ? 'next' : 'previous'] as T
      this.remove(last)
      gone.push(last)
    }
    this.#insert(item, this.#end)
    return gone
  }

  /**
   * Puts an item behind another one, or in front of all, whatever the bounds. It may be in the
   * queue.
   */
  put (item: T, previous: T = this.#end): void {
    this.remove(item)
    this.#insert(item, previous.next as T)
  }

  #insert (item: T, next: T): void {
    const previous = next.previous as T
    item.next = next
    item.previous = previous
    previous.next = next.previous = item
    this.#length++
    this.#bytes += item.size
  }

  /** For `put`, which also takes what this is in an empty queue. */
  get last (): T { return this.#end.previous as T }

  get first (): T | undefined {
    return this.#length ? this.#end.next as T : undefined
  }

  /** Does nothing when the item is not in the queue. */
  remove (item: T): void {
    const { next, previous } = item
    if (!next) return
    next.previous = previous as T
    ;(previous as T).next = next
    item.next = undefined
    this.#length--
    this.#bytes -= item.size
  }
}
