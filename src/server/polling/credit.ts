import type { EventLoop, TimerHandle } from '../scheduling/event-loop.ts'
import type { Reserve, Reserved } from './reserve.ts'

/** Enough for the slowest response, and the client's retries. */
const MAX_CREDIT_MS = 40_000

/**
 * Decides when a connection counts towards the `Reserve`. While its poll occupies a socket, it is
 * like a WebSocket and does not count. That also earns it as much time without one, so that neither
 * a flood nor a broadcast to all clients closes it between two polls.
 *
 * A fixed time would not do, because one socket could claim it for thousands of connections.
 */
export class Credit {
  readonly #loop: EventLoop
  readonly #reserve: Reserve
  readonly #connection: Reserved
  #hasSocket = false
  /** The credit at the time `#changedAt`. */
  #ms = 0
  #changedAt = 0
  /** Fires when the credit is used up. */
  #timer: TimerHandle | undefined

  constructor (loop: EventLoop, reserve: Reserve, connection: Reserved) {
    this.#loop = loop
    this.#reserve = reserve
    this.#connection = connection
  }

  /** Call it when the connection is accepted, and when a poll begins or ends. */
  update (hasSocket: boolean): void {
    const now = this.#loop.now()
    const elapsedMs = now - this.#changedAt
    this.#ms = this.#hasSocket
      ? Math.min(this.#ms + elapsedMs, MAX_CREDIT_MS)
      : Math.max(this.#ms - elapsedMs, 0)
    this.#changedAt = now
    this.#hasSocket = hasSocket
    this.stop()
    if (hasSocket) return
    if (this.#ms < 1) return this.#reserve.add(this.#connection)
    this.#timer = this.#loop.clock.setTimeout(() => this.#reserve.add(this.#connection), this.#ms)
    this.#timer.unref()
  }

  /** Takes the connection out of the reserve. */
  stop (): void {
    if (this.#timer !== undefined) this.#loop.clock.clearTimeout(this.#timer)
    this.#timer = undefined
    this.#reserve.delete(this.#connection)
  }
}
