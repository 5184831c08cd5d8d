import type { Duplex } from 'node:stream'
import { StallAwareTimeout, type EventLoop } from '../scheduling/event-loop.ts'

/** The write counters on the internal handle of a `net.Socket`. Other streams have no handle. */
interface SocketHandle {
  readonly bytesWritten?: number
  readonly writeQueueSize?: number
  /** On a TLS socket, the underlying TCP handle. */
  readonly _parent?: SocketHandle
}

/**
 * Like `countFlushed`, but returns -1 if the stream's write buffer is empty. Callers compare two
 * readings to see whether a slow peer is making progress.
 */
export function countTaken (stream: Duplex, written: number): number {
  return stream.writableLength === 0 ? -1 : countFlushed(stream, written)
}

/**
 * Returns how many bytes have left the stream's write buffer so far. `written` is the total that
 * was written to the stream.
 *
 * `writableLength` only drops when a whole write completes. Progress within one large write is
 * visible only on the socket's undocumented handle, which Node's own `timeout` event also reads.
 */
export function countFlushed (stream: Duplex, written: number): number {
  const handle = (stream as { _handle?: SocketHandle | null })._handle
  const { bytesWritten, writeQueueSize } = handle?._parent ?? handle ?? {}
  return bytesWritten === undefined || writeQueueSize === undefined
    ? written - stream.writableLength
    : bytesWritten - writeQueueSize
}

/**
 * How long a peer that is still reading may show no progress.
 *
 * Linux reports a full socket as writable only when a third of its buffer is free. Behind a proxy,
 * progress therefore comes in steps of up to 1.4 MB, which take 14 s at 100 kB/s.
 */
export const SLOW_PEER_MS = 15_000

/** A source of progress readings. See {@link countTaken}. */
export interface SendProgress {
  readonly bytesTaken: number
}

/**
 * A timeout that restarts as long as the peer makes progress. It calls `onTimeout` after an
 * interval of `ms` in which `bytesTaken` did not change, or after `maxMs` in total.
 */
export class ProgressTimeout {
  readonly #progress: SendProgress
  readonly #loop: EventLoop
  readonly #intervalMs: number
  readonly #deadline: number
  readonly #onTimeout: () => void
  #limit: StallAwareTimeout

  constructor (
    progress: SendProgress, loop: EventLoop, ms: number, maxMs: number, onTimeout: () => void
  ) {
    this.#progress = progress
    this.#loop = loop
    this.#intervalMs = ms
    this.#deadline = loop.now() + maxMs
    this.#onTimeout = onTimeout
    this.#limit = this.#start(ms)
  }

  stop (): void { this.#limit.stop() }

  #start (ms: number): StallAwareTimeout {
    const before = this.#progress.bytesTaken
    return new StallAwareTimeout(this.#loop, ms, () => {
      const remainingMs = this.#deadline - this.#loop.now()
      if (remainingMs <= 0 || this.#progress.bytesTaken === before) this.#onTimeout()
      else this.#limit = this.#start(Math.min(this.#intervalMs, remainingMs))
    })
  }
}
