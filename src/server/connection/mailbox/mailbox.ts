import type { AsyncContext } from '../../scheduling/async-context.ts'
import type { EventLoop, TurnTask } from '../../scheduling/event-loop.ts'
import type { ResolvedOptions } from '../../options/options.ts'

export interface MailboxItem {
  /** The payload size of a received frame. Undefined for infos and system messages. */
  readonly bytes?: number
  /**
   * True for a system message, which is never rejected. Any other item without `bytes` is an info.
   */
  readonly isSystem?: true
}

type Limits = Pick<ResolvedOptions, 'maxMailboxLength' | 'maxMailboxBytes' | 'maxMailboxInfos'>

/** What a mailbox needs from its connection. `enter` runs a function in its async context. */
export interface MailboxOwner<Item extends MailboxItem> extends Pick<AsyncContext, 'enter'> {
  readonly limits: Limits
  readonly io: { readonly loop: Pick<EventLoop, 'atEndOfTurn'> }
  /**
   * Handles one item, and must not throw. Returning false suspends delivery until the owner calls
   * `Mailbox.next`.
   */
  deliver (item: Item): boolean
  /** Called with true when a frame limit is reached, and with false when reading may resume. */
  holdReading (full: boolean): void
  /** Called with true when `LONG_MAILBOX` items are queued, and with false when none are left. */
  mailboxIsLong (isLong: boolean): void
}

/** The number of queued items at which `stats()` lists a mailbox as long. */
const LONG_MAILBOX = 16

/**
 * A connection's FIFO queue, which delivers one item at a time. A frame that arrives at an idle
 * mailbox is handled synchronously, without a promise.
 *
 * Items are handled in the owner's async context. It is entered once per socket read and once per
 * run of consecutive items, not once per item.
 */
export class Mailbox<Item extends MailboxItem> implements TurnTask {
  readonly #owner: MailboxOwner<Item>
  /**
   * The queued items, starting at `#head`. A ring buffer would be smaller, but an array grows
   * faster, and this field is undefined most of the time.
   */
  #items: Array<Item | undefined> | undefined
  #head = 0
  /** The number of queued frames, their total bytes, and the number of queued infos. */
  #frames = 0
  #bytes = 0
  #infos = 0
  /** Items offered during this event loop turn. `endTurn` appends them to the queue. */
  #staged: Item[] | undefined
  #busy = false
  /** Whether `deliver` has returned false and the owner has not called `next` yet. */
  #suspended = false
  /** Whether the owner has been asked to pause reading. */
  #full = false
  /** Whether the owner has been notified that the mailbox is long. */
  #long = false
  #closed: false | 'retained' | 'dropped' = false

  constructor (owner: MailboxOwner<Item>) {
    this.#owner = owner
  }

  /** The number of queued and staged items, excluding the one being handled. */
  get length (): number {
    return (
      (this.#items === undefined ? 0 : this.#items.length - this.#head) +
      (this.#staged?.length ?? 0)
    )
  }

  /** The number of queued frames. */
  get frames (): number {
    return this.#frames
  }

  /** The total size of the queued frames. */
  get bytes (): number { return this.#bytes }

  /** Whether an item is being handled, or the owner is delaying the next one. */
  get busy (): boolean {
    return this.#busy
  }

  /** Whether the caller is on the synchronous call stack of a delivery. */
  get isInCallback (): boolean {
    return this.#busy && !this.#suspended
  }

  /** Whether reading is paused because too many frames are queued. */
  get full (): boolean {
    return this.#full
  }

  /** Whether half of `maxMailboxInfos` are queued. */
  get hasManyInfos (): boolean {
    return this.#infos * 2 >= this.#owner.limits.maxMailboxInfos
  }

  /** Whether the mailbox rejects new items. */
  get closed (): boolean {
    return this.#closed !== false
  }

  /** The item that is delivered next. */
  get first (): Item | undefined {
    return this.#items?.[this.#head]
  }

  /** Whether the mailbox is closed and has discarded all its items. */
  get dropped (): boolean {
    return this.#closed === 'dropped'
  }

  /**
   * Adds a received frame. Call it in the owner's async context. A full mailbox does not reject
   * frames: it pauses reading, although the rest of the current read may still arrive.
   */
  post (item: Item & { readonly bytes: number }): void {
    if (this.#closed) return
    if (this.#busy) this.#enqueue(item)
    else this.#run(item)
  }

  /**
   * Adds an info or a system message. It is delivered after everything read in this event loop
   * turn, never during this call. Returns false if the mailbox is closed, or if the item is an info
   * and `maxMailboxInfos` are already queued.
   */
  offer (item: Item): boolean {
    if (this.#closed) return false
    if (item.isSystem !== true) {
      if (this.#infos >= this.#owner.limits.maxMailboxInfos) return false
      this.#infos++
    }
    if (this.#staged !== undefined) this.#staged.push(item)
    else {
      this.#staged = [item]
      this.#owner.io.loop.atEndOfTurn(this)
    }
    return true
  }

  endTurn (): void {
    const staged = this.#staged
    this.#staged = undefined
    if (staged === undefined) return
    if (this.#items === undefined) this.#items = staged
    else for (const item of staged) this.#items.push(item)
    if (!this.#busy) this.next()
    this.#reportLength()
  }

  /** Removes and returns the queued items, and rejects new ones. The running callback continues. */
  close (): Item[] {
    const removed = this.retain(() => false)
    this.#closed = 'dropped'
    return removed
  }

  /** Rejects new items, and keeps all that it has. */
  seal (): void {
    this.#closed ||= 'retained'
  }

  /** Queues frames ahead of all other items, even if it is closed. Call it during a delivery. */
  prepend (frames: readonly Item[]): void {
    if (frames.length === 0) return
    this.#items = frames.concat((this.#items?.slice(this.#head) ?? []) as Item[])
    this.#head = 0
    for (const item of frames) this.#count(item, 1)
    this.#reportGrowth()
  }

  /** Returns how many queued items match. Staged items are not included. */
  count (matches: (item: Item) => boolean): number {
    return this.#items?.filter((item) => item !== undefined && matches(item)).length ?? 0
  }

  /** Moves the queued items that match ahead of the others. */
  moveToFront (matches: (item: Item) => boolean): void {
    const items = this.#items?.slice(this.#head) as Item[] | undefined
    if (items === undefined) return
    this.#items = [...items.filter(matches), ...items.filter((item) => !matches(item))]
    this.#head = 0
  }

  /** Rejects new items, keeps the queued items for which `isKept` is true, and returns the rest. */
  retain (isKept: (item: Item) => boolean): Item[] {
    this.#closed = 'retained'
    this.#staged = undefined
    const items = (this.#items?.slice(this.#head) ?? []) as Item[]
    const removed: Item[] = []
    this.#items = undefined
    this.#head = this.#frames = this.#bytes = this.#infos = 0
    for (const item of items) {
      if (isKept(item)) this.#add(item)
      else removed.push(item)
    }
    this.#reportLength()
    return removed
  }

  /** Removes infos and system messages, whether they are queued or staged. */
  remove (removed: ReadonlySet<Item>): void {
    const queued = (this.#items?.slice(this.#head) ?? []) as Item[]
    for (const item of queued.concat(this.#staged ?? [])) {
      if (removed.has(item)) this.#count(item, -1)
    }
    const without = (items: Item[] = []): Item[] | undefined => {
      const rest = items.filter((item) => !removed.has(item))
      return rest.length === 0 ? undefined : rest
    }
    this.#items = without(queued)
    this.#staged = without(this.#staged)
    this.#head = 0
    this.#reportLength()
  }

  /** Like `remove` for one info, and fast enough to be called for each info of a full mailbox. */
  removeInfo (info: Item): void {
    for (const items of [this.#items, this.#staged]) {
      const index = items?.indexOf(info) ?? -1
      if (index === -1) continue
      items?.splice(index, 1)
      this.#count(info, -1)
    }
    if (this.#staged?.length === 0) this.#staged = undefined
    if (this.#items?.length === this.#head) this.#releaseItems()
  }

  #releaseItems (): void {
    this.#items = undefined
    this.#head = 0
    this.#reportLength()
  }

  #enqueue (item: Item): void {
    this.#add(item)
    this.#reportGrowth()
  }

  /**
   * The share of its limits that the queued frames take. The size of a single frame does not count,
   * or the answer that a callback awaits could never be read behind a large message.
   */
  get #load (): number {
    const { maxMailboxLength, maxMailboxBytes } = this.#owner.limits
    const bytes = this.#frames > 1 ? this.#bytes : 0
    return Math.max(this.#frames / maxMailboxLength, bytes / maxMailboxBytes)
  }

  #reportGrowth (): void {
    if (!this.#full && this.#load >= 1) {
      this.#full = true
      this.#owner.holdReading(true)
    }
    this.#reportLength()
  }

  /** Notifies the owner when the mailbox becomes long, and when it is empty again. */
  #reportLength (): void {
    if (this.#items === undefined) {
      if (!this.#long) return
      this.#long = false
      this.#owner.mailboxIsLong(false)
    } else if (!this.#long && this.#items.length - this.#head >= LONG_MAILBOX) {
      this.#long = true
      this.#owner.mailboxIsLong(true)
    }
  }

  #add (item: Item): void {
    if (this.#items === undefined) this.#items = [item]
    else this.#items.push(item)
    this.#count(item, 1)
  }

  #count ({ bytes, isSystem }: Item, by: 1 | -1): void {
    if (bytes !== undefined) {
      this.#frames += by
      this.#bytes += by * bytes
    } else if (isSystem !== true) this.#infos += by
  }

  #run (first: Item): void {
    this.#busy = true
    for (let item: Item | undefined = first; item !== undefined; item = this.#shift()) {
      if (this.#owner.deliver(item)) continue
      this.#suspended = true
      return
    }
    this.#busy = false
  }

  /** Resumes delivery after `deliver` has returned false. */
  next (): void {
    this.#suspended = false
    const item = this.#shift()
    if (item === undefined) this.#busy = false
    else this.#owner.enter(this.#run, this, item)
  }

  #shift (): Item | undefined {
    const items = this.#items
    const item = items?.[this.#head]
    if (items === undefined || item === undefined) return undefined
    // Clear the slot, so that the handled item can be garbage collected.
    items[this.#head++] = undefined
    this.#count(item, -1)
    if (this.#head === items.length) this.#releaseItems()
    else if (this.#head >= 1024 && this.#head * 2 >= items.length) {
      this.#items = items.slice(this.#head)
      this.#head = 0
    }
    if (this.#full && this.#load <= 0.5) {
      this.#full = false
      this.#owner.holdReading(false)
    }
    return item
  }
}
