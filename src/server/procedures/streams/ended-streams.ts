import type { RequestRef } from '../../../wire/reply.ts'

/** How many messages a stream has sent, and how many of them its client has acknowledged. */
export interface StreamCounts {
  sent: number
  acknowledged: number
}

const MAX_REMEMBERED_STREAMS = 64

/**
 * The latest streams of a connection that have ended with unacknowledged messages. The client may
 * still be downloading those, and acknowledges them because it has not seen the end yet.
 */
export class EndedStreams {
  /** By ref, oldest first. */
  readonly #counts = new Map<string, StreamCounts>()

  add (ref: RequestRef, counts: StreamCounts): void {
    if (ref === null || counts.acknowledged === counts.sent) return
    this.#counts.delete(String(ref))
    this.#counts.set(String(ref), counts)
    if (this.#counts.size <= MAX_REMEMBERED_STREAMS) return
    const [oldest] = this.#counts.keys()
    this.#counts.delete(oldest as string)
  }

  /** Returns false for an invalid acknowledgement. */
  acknowledge (ref: RequestRef, count: unknown): boolean {
    const counts = ref === null ? undefined : this.#counts.get(String(ref))
    return counts !== undefined && applyAck(counts, count)
  }
}

/** Records the `count` of an `$ack`. Returns false, and changes nothing, if it is invalid. */
export function applyAck (counts: StreamCounts, count: unknown): boolean {
  if (typeof count !== 'number' || !Number.isInteger(count)) return false
  if (count <= counts.acknowledged || count > counts.sent) return false
  counts.acknowledged = count
  return true
}
