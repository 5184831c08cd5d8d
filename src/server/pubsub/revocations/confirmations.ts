import { getOrAdd } from '../../maps.ts'
import { chunksOf } from '../broker/chunks.ts'
import { NODE } from '../broker/envelope.ts'
import type { Sender } from '../broker/sender.ts'

interface Awaited {
  /** The nodes that have yet to confirm. */
  readonly nodes: Set<string>
  readonly end: () => void
}

/** Confirms the revocations of other nodes, and collects the confirmations of this node's own. */
export class Confirmations {
  readonly #sender: Sender
  /** By the id of a revocation. */
  readonly #awaited = new Map<unknown, Awaited>()
  /** The ids to confirm at the end of this event loop turn, by node. */
  readonly #due = new Map<string, Set<number>>()

  constructor (sender: Sender) {
    this.#sender = sender
  }

  confirm (node: string, id: number): void {
    if (this.#due.size === 0) setImmediate(() => this.#sendDue())
    getOrAdd(this.#due, node, () => new Set()).add(id)
  }

  #sendDue (): void {
    for (const [node, ids] of this.#due) {
      for (const chunk of chunksOf(ids)) {
        this.#sender.send(NODE + node, this.#sender.encode('confirmation', chunk), true)
      }
    }
    this.#due.clear()
  }

  /** Resolves with the nodes that have not confirmed within the time, or as soon as all have. */
  collect (id: number, from: readonly string[], timeoutMs: number): Promise<string[]> {
    if (from.length === 0) return Promise.resolve([])
    const nodes = new Set(from)
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer)
        this.#awaited.delete(id)
        resolve([...nodes])
      }
      const timer = setTimeout(end, timeoutMs)
      this.#awaited.set(id, { nodes, end })
    })
  }

  /** Handles the body of a `confirmation`. Returns false if it is malformed. */
  receive (node: string, ids: unknown): boolean {
    if (!Array.isArray(ids)) return false
    for (const id of ids) {
      const awaited = this.#awaited.get(id)
      if (awaited?.nodes.delete(node) === true && awaited.nodes.size === 0) awaited.end()
    }
    return true
  }

  /** Stops waiting for a node. */
  excuse (node: string): void { this.receive(node, [...this.#awaited.keys()]) }
}
