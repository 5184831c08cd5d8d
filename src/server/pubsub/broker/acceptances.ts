import { getOrAdd } from '../../maps.ts'
import { KEPT } from './envelope.ts'

type Waiter = (isAccepted: boolean) => void

/** Waits for the publications up to the number `last`, which may settle in any order. */
interface Flush {
  readonly last: number
  unsettled: number
  readonly resolve: () => void
}

/**
 * Tells the few callers that ask whether the broker has accepted a publication.
 *
 * Publications are handed to the engine in the order in which they were added. Two counters
 * therefore identify each of them, and nothing is stored for one that nobody waits for.
 */
export class Acceptances {
  #added = 0
  #taken = 0
  #settled = 0
  readonly #flushes = new Set<Flush>()
  /** By the number of a publication. */
  readonly #waiters = new Map<number, Waiter[]>()
  /** The number of the newest unsettled publication of each kept topic. */
  readonly #newestKept = new Map<string, number>()

  /** Counts a publication that is sent or buffered. */
  add (topic: string): void {
    this.#added++
    if (topic.startsWith(KEPT)) this.#newestKept.set(topic, this.#added)
  }

  /** Returns the number of the next publication that is handed to the engine or discarded. */
  take (): number { return ++this.#taken }

  settle (number: number, topic: string, isAccepted: boolean): void {
    this.#settled++
    if (this.#flushes.size > 0) this.#advanceFlushes(number)
    if (this.#newestKept.size > 0 && this.#newestKept.get(topic) === number) {
      this.#newestKept.delete(topic)
    }
    if (this.#waiters.size === 0) return
    for (const resolve of this.#waiters.get(number) ?? []) resolve(isAccepted)
    this.#waiters.delete(number)
  }

  /** Resolves with true if the broker accepts the publication that was added in this tick. */
  confirmLast (): Promise<boolean> { return this.#waitFor(this.#added) }

  /** The same for the newest publication of a kept topic. Undefined if that has settled. */
  confirmKept (topic: string): Promise<boolean> | undefined {
    const number = this.#newestKept.get(topic)
    return number === undefined ? undefined : this.#waitFor(number)
  }

  /** Resolves when all publications so far have settled. Later ones do not delay it. */
  async flush (): Promise<void> {
    const unsettled = this.#added - this.#settled
    if (unsettled === 0) return
    await new Promise<void>((resolve) => {
      this.#flushes.add({ last: this.#added, unsettled, resolve })
    })
  }

  #advanceFlushes (number: number): void {
    for (const flush of this.#flushes) {
      if (number <= flush.last) flush.unsettled--
      if (flush.unsettled > 0) continue
      this.#flushes.delete(flush)
      flush.resolve()
    }
  }

  #waitFor (number: number): Promise<boolean> {
    return new Promise((resolve) => { getOrAdd(this.#waiters, number, () => []).push(resolve) })
  }
}
