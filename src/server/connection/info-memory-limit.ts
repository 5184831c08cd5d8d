import { isAnyArrayBuffer, isMap, isProxy, isSet } from 'node:util/types'
import type { ConnectionCore } from './core.ts'
import type { ConnectionItem } from './dispatch.ts'

export interface InfoMemoryLimitOwner extends ConnectionCore {
  closeSlowPeer (bufferedBytes: number): void
}

/**
 * The limit, as a multiple of `maxBufferedBytes` or `maxMailboxBytes`, whichever is
 * larger. It is generous because sizes are estimates, and because a healthy client falls behind too
 * during a burst or a large download.
 */
const LIMIT_FACTOR = 32

/**
 * The largest share of the limit that one info counts for. An info may refer to a large object that
 * the application retains anyway. That must neither close the connection nor take long to measure.
 */
const MAX_SHARE_PER_INFO = 1 / 4

/** The approximate memory of a property or an element, excluding what it refers to. */
const BYTES_PER_VALUE = 16

/**
 * Closes a slow reader whose queued infos use too much memory (`slowPeer: 'close'`).
 *
 * While a result or a callback is waiting for the peer, the mailbox delivers nothing. The peer's
 * own messages are then limited by pausing the socket, but infos keep arriving, and
 * `maxMailboxInfos` only limits their number. They cannot be dropped, because one may revoke the
 * client's access. So this class estimates the size of each info that arrives in that state. Other
 * infos are never measured.
 */
export class InfoMemoryLimit {
  readonly #connection: InfoMemoryLimitOwner
  readonly #maxBytes: number
  /** The estimated size of the measured infos that are still queued. */
  #bytes = 0
  /** The objects that have been counted, so that one which several infos share counts once. */
  #counted = new WeakSet<object>()

  constructor (connection: InfoMemoryLimitOwner) {
    const { maxBufferedBytes, maxMailboxBytes } = connection.limits
    this.#connection = connection
    this.#maxBytes = LIMIT_FACTOR * Math.max(maxBufferedBytes, maxMailboxBytes)
  }

  /** Counts a queued info until it is delivered. */
  add (item: ConnectionItem): void {
    const bytes = estimateSize(item.input, this.#counted, this.#maxBytes * MAX_SHARE_PER_INFO)
    this.#bytes += bytes
    item.onDeliver = () => this.#remove(bytes)
    // At the end of the tick, so that no callback runs inside the call that posted the info.
    if (this.#bytes > this.#maxBytes) this.#connection.io.loop.atEndOfTick(this)
  }

  #remove (bytes: number): void {
    this.#bytes -= bytes
    if (this.#bytes === 0) this.#counted = new WeakSet()
  }

  endTick (): void {
    const { ending, transport: { queue } } = this.#connection
    if (!ending) this.#connection.closeSlowPeer(queue.bufferedBytes + this.#bytes)
  }
}

/** True while the mailbox waits for a slow peer, behind a result or a call of `ws.drained()`. */
export function mustMeasureInfos (connection: ConnectionCore): boolean {
  const { limits: { slowPeer }, transport: { queue } } = connection
  if (slowPeer !== 'close') return false
  return queue.overHighWaterMark || (queue.hasDrainWaiters && connection.callbackRuns)
}

/**
 * Estimates the memory that a value retains, up to `maxBytes`. Skips the objects in `counted`, and
 * adds the others to it. Runs no application code, so it cannot see private fields or closures.
 */
function estimateSize (root: unknown, counted: WeakSet<object>, maxBytes: number): number {
  const pending = [root]
  let bytes = BYTES_PER_VALUE
  while (pending.length > 0 && bytes < maxBytes) {
    const value = pending.pop()
    if (typeof value === 'string') bytes += value.length
    if (typeof value !== 'object' || value === null || counted.has(value)) continue
    counted.add(value)
    if (isAnyArrayBuffer(value)) bytes += value.byteLength
    for (const child of childrenOf(value)) {
      pending.push(child)
      bytes += BYTES_PER_VALUE
      if (bytes >= maxBytes) break
    }
  }
  return Math.min(bytes, maxBytes)
}

function * childrenOf (value: object): Generator<unknown> {
  if (isProxy(value)) return
  if (ArrayBuffer.isView(value)) {
    // A view retains its whole buffer, however small the view is.
    yield value.buffer
  } else if (isMap(value)) {
    yield * Map.prototype.keys.call(value)
    yield * Map.prototype.values.call(value)
  } else if (isSet(value)) {
    yield * Set.prototype.values.call(value)
  } else {
    const keys = Array.isArray(value) ? Array.prototype.keys.call(value) : Object.keys(value)
    // Descriptors, so that getters are not called.
    for (const key of keys) yield Object.getOwnPropertyDescriptor(value, key)?.value
  }
}
