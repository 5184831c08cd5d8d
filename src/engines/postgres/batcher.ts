import { setImmediate as nextTurn } from 'node:timers/promises'
import { BATCH_BYTES } from './limits.ts'

interface QueuedCall<Call, Result> {
  readonly call: Call
  readonly bytes: number
  readonly resolve: (result: Result) => void
  readonly reject: (reason: unknown) => void
}

/**
 * Combines calls into one statement: those of one event loop turn, and those that arrive while a
 * statement is running. Batches run one at a time, in call order.
 */
export class Batcher<Call, Result> {
  readonly #maxCalls: number
  readonly #execute: (calls: Call[]) => Promise<readonly Result[]>
  readonly #queue: Array<QueuedCall<Call, Result>> = []
  #isRunning = false

  /** `execute` resolves with the result of each call. If it rejects, so do all of its calls. */
  constructor (maxCalls: number, execute: (calls: Call[]) => Promise<readonly Result[]>) {
    this.#maxCalls = maxCalls
    this.#execute = execute
  }

  /** Queues a call. `bytes` counts towards BATCH_BYTES. */
  add (call: Call, bytes = 0): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#queue.push({ call, bytes, resolve, reject })
      if (!this.#isRunning) void this.#drain()
    })
  }

  async #drain (): Promise<void> {
    this.#isRunning = true
    while (this.#queue.length > 0) {
      await nextTurn()
      const batch = this.#takeBatch()
      try {
        const results = await this.#execute(batch.map(({ call }) => call))
        for (const [index, { resolve }] of batch.entries()) resolve(results[index] as Result)
      } catch (error) {
        for (const { reject } of batch) reject(error)
      }
    }
    this.#isRunning = false
  }

  #takeBatch (): Array<QueuedCall<Call, Result>> {
    let count = 0
    let totalBytes = 0
    for (const { bytes } of this.#queue) {
      count++
      totalBytes += bytes
      if (count >= this.#maxCalls || totalBytes >= BATCH_BYTES) break
    }
    return this.#queue.splice(0, count)
  }
}
