import type { SnapshotPart } from './messages.ts'
import { MAX_NODE_BYTES } from './replica.ts'

export interface SnapshotQueueOwner {
  /** Returns the expected size of a node's snapshot. */
  sizeOf (node: string): number
  /** Requests a node's snapshot. Returns false if it has sent no request. */
  request (node: string): boolean
}

/** A snapshot counts as lost when no part of it has arrived for this many ticks. */
const MAX_IDLE_TICKS = 2

/**
 * The nodes whose snapshots this node needs. It requests them in turn, so that those in flight are
 * together no larger than the largest snapshot.
 *
 * All of them together could exceed the broker's output buffer for this node, and would delay the
 * heartbeats behind them until their senders count as down. Each retry would then fail alike.
 */
export class SnapshotQueue {
  readonly #owner: SnapshotQueueOwner
  /** Oldest first. */
  readonly #waiting = new Set<string>()
  /** For each requested snapshot, the number of ticks since its request or its last part. */
  readonly #inFlight = new Map<string, number>()

  constructor (owner: SnapshotQueueOwner) {
    this.#owner = owner
  }

  add (node: string): void {
    this.#waiting.add(node)
    this.#advance()
  }

  delete (node: string): void {
    this.#waiting.delete(node)
    this.#inFlight.delete(node)
  }

  partReceived (node: string, { part, parts }: SnapshotPart): void {
    if (!this.#inFlight.has(node)) return
    if (part < parts - 1) {
      this.#inFlight.set(node, 0)
    } else {
      this.#inFlight.delete(node)
      this.#advance()
    }
  }

  tick (): void {
    for (const [node, idleTicks] of this.#inFlight) {
      if (idleTicks + 1 < MAX_IDLE_TICKS) this.#inFlight.set(node, idleTicks + 1)
      else this.#inFlight.delete(node)
    }
    this.#advance()
  }

  #advance (): void {
    for (const node of this.#waiting) {
      if (!this.#hasRoomFor(node)) return
      this.#waiting.delete(node)
      if (this.#owner.request(node)) this.#inFlight.set(node, 0)
    }
  }

  /** A node's earlier request does not count, because a repeated one replaces it. */
  #hasRoomFor (node: string): boolean {
    let otherBytes = 0
    for (const other of this.#inFlight.keys()) {
      if (other !== node) otherBytes += this.#owner.sizeOf(other)
    }
    return otherBytes === 0 || otherBytes + this.#owner.sizeOf(node) <= MAX_NODE_BYTES
  }
}
