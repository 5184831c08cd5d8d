import { BoundedQueue, type QueueItem, type QueueLimits } from './bounded-queue.ts'
import { ClientError } from './client-error.ts'
import { DEFAULT_MAX_BYTES } from './defaults.ts'

interface BufferedMessage extends QueueItem {
  readonly message: unknown
}

/** Buffers the received messages for one `for await` loop. */
export class Iteration {
  readonly #buffer: BoundedQueue<BufferedMessage>
  readonly #maxBytes: number
  /** One message above `maxBytes` may wait uncounted, so a loop that keeps up gets any message. */
  #oversized: BufferedMessage | undefined
  #state: 'open' | 'overflowed' | 'ended' = 'open'
  /** Resumes the loop while it waits for a message. */
  #wake: (() => void) | undefined

  constructor (limits: QueueLimits = {}) {
    this.#buffer = new BoundedQueue(limits)
    this.#maxBytes = limits.maxBytes ?? DEFAULT_MAX_BYTES
  }

  /** A message that does not fit ends the loop with an error, after the buffered messages. */
  push (message: unknown, bytes: number): void {
    if (this.#state !== 'open') return
    const isExempt = bytes > this.#maxBytes && !this.#oversized
    const item = { message, size: isExempt ? 0 : bytes }
    if (isExempt) this.#oversized = item
    if (!this.#buffer.add(item)) this.#state = 'overflowed'
    this.#wake?.()
  }

  /** Ends the loop after the buffered messages. */
  end (): void {
    if (this.#state === 'open') this.#state = 'ended'
    this.#wake?.()
  }

  /** Yields the messages until the iteration ends. Throws a `ClientError` after an overflow. */
  async * messages (): AsyncGenerator<unknown, void, undefined> {
    while (this.#buffer.first || this.#state === 'open') {
      const item = this.#buffer.first
      if (item) {
        this.#buffer.remove(item)
        if (item === this.#oversized) this.#oversized = undefined
        yield item.message
      } else {
        await new Promise<void>((resolve) => { this.#wake = resolve })
      }
    }
    if (this.#state === 'overflowed') throw new ClientError('overflow', false)
  }
}
