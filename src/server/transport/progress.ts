import type { Duplex } from 'node:stream'
import { TimeLimit, type EventLoop } from '../event-loop.ts'

/** What sockets of Node know about the bytes that wait in them. Other streams have no handle. */
interface Handle {
  readonly bytesWritten?: number
  readonly writeQueueSize?: number
  /** The handle of TCP below that of TLS. */
  readonly _parent?: Handle
}

/**
 * Returns the bytes that the peer has taken off a stream so far, or -1 when none wait for it.
 * `written`: all bytes written to the stream.
 *
 * Of a large write, a socket of Node tells how much has left only by its undocumented handle, which
 * its own `timeout` event uses, too. Linux lets a full socket write again when a third of its
 * buffer is free, so a slow peer behind a proxy takes up to 1.4 MB at a time.
 */
export function countTaken (stream: Duplex, written: number): number {
  if (stream.writableLength === 0) return -1
  const handle = (stream as { _handle?: Handle | null })._handle
  const { bytesWritten, writeQueueSize } = handle?._parent ?? handle ?? {}
  return bytesWritten === undefined || writeQueueSize === undefined
    ? written - stream.writableLength
    : bytesWritten - writeQueueSize
}

/**
 * The longest time in which a peer takes nothing although it reads. Behind a proxy it takes up to
 * 1.4 MB at a time (`countTaken`): with 100 kB/s it needs 14 s.
 */
export const SLOW_PEER_MS = 15_000

/** What is sent to a peer. `bytesTaken`: see `countTaken`. */
export interface Sending {
  readonly bytesTaken: number
}

/**
 * A time limit for a peer. It begins again for as long as the peer takes what waits for it, at most
 * until `mostMs` have passed.
 */
export class ProgressTimeout {
  readonly #sending: Sending
  readonly #loop: EventLoop
  readonly #ms: number
  readonly #until: number
  readonly #task: () => void
  #limit: TimeLimit

  constructor (sending: Sending, loop: EventLoop, ms: number, mostMs: number, task: () => void) {
    this.#sending = sending
    this.#loop = loop
    this.#ms = ms
    this.#until = loop.now() + mostMs
    this.#task = task
    this.#limit = this.#start(ms)
  }

  stop (): void { this.#limit.stop() }

  #start (ms: number): TimeLimit {
    const before = this.#sending.bytesTaken
    return new TimeLimit(this.#loop, ms, () => {
      const leftMs = this.#until - this.#loop.now()
      if (leftMs <= 0 || this.#sending.bytesTaken === before) this.#task()
      else this.#limit = this.#start(Math.min(this.#ms, leftMs))
    })
  }
}
