import type { Duplex } from 'node:stream'
import type { EventLoop, TickTask } from '../scheduling/event-loop.ts'
import { QUEUED_OVERHEAD_BYTES } from './send-backlog.ts'
import { readUnreadInput } from './unread-input.ts'

/**
 * How many frames of a closed socket may enter a mailbox that is full. Each takes far more memory
 * there than on the wire.
 */
const MAX_FRAMES_AFTER_CLOSE = 32_768

/** Receives the input that was read ahead. No method may throw. */
export interface AheadReader {
  /** How much may be read ahead at the moment. */
  readonly maxAheadBytes: number
  receiveChunk (chunk: Buffer): void
  /** Nothing is left. `hasEnded` is true if the peer's FIN has come behind it. */
  readAheadEmptied (hasEnded: boolean): void
}

/**
 * Goes on reading a socket while its connection has paused, and keeps the chunks unparsed. When the
 * peer has exited, the next write fails, and Node closes the socket with all that the kernel holds.
 *
 * To its reader it behaves like the paused socket: it resumes in the next tick, and the FIN comes
 * behind the data.
 */
export class ReadAhead implements TickTask {
  /** Whether the peer's FIN has come behind the chunks. */
  hasEnded = false
  /** Whether it was full when the socket closed, so that the kernel may have held more. */
  wasFullAtClose = false
  readonly #socket: Duplex
  readonly #loop: EventLoop
  readonly #reader: AheadReader
  #chunks: Buffer[] = []
  /** The size of the chunks, plus the overhead of each. */
  #cost = 0
  /** What `salvage` has read. It follows the socket's own buffer. */
  readonly #salvaged: Buffer[] = []
  #isPaused = true
  #isClosed = false
  #framesAfterClose = 0

  constructor (socket: Duplex, loop: EventLoop, reader: AheadReader) {
    this.#socket = socket
    this.#loop = loop
    this.#reader = reader
  }

  get #isFull (): boolean { return this.#cost >= this.#reader.maxAheadBytes }
  get isEmpty (): boolean { return this.#chunks.length === 0 }
  /** Whether the remaining frames of a closed socket must be discarded. */
  get hasOverflowed (): boolean { return this.#framesAfterClose > MAX_FRAMES_AFTER_CLOSE }

  add (chunk: Buffer): void {
    this.#chunks.push(chunk)
    this.#cost += chunk.length + QUEUED_OVERHEAD_BYTES
    this.#throttle()
  }

  pause (): void {
    this.#isPaused = true
    this.#throttle()
  }

  resume (): void {
    if (this.#isPaused) this.#loop.atEndOfTick(this)
    this.#isPaused = false
  }

  endTick (): void {
    // The chunks of a failed socket are left to `close`.
    while (!this.#isPaused && !this.#socket.destroyed && !this.#socket.errored) {
      const chunk = this.#chunks.shift()
      if (chunk === undefined) {
        this.#isPaused = true
        this.#socket.resume()
        return this.#reader.readAheadEmptied(this.hasEnded)
      }
      this.#cost -= chunk.length + QUEUED_OVERHEAD_BYTES
      this.#reader.receiveChunk(chunk)
    }
  }

  /** Call it in the tick in which a write has failed. Reads what the kernel still holds. */
  salvage (): void {
    while (!this.#isFull) {
      const chunk = readUnreadInput(this.#socket)
      if (chunk === undefined) return
      this.#salvaged.push(chunk)
      this.#cost += chunk.length + QUEUED_OVERHEAD_BYTES
    }
  }

  /** Call it when the socket has closed. Returns all input, with what the socket has `buffered`. */
  close (buffered: Buffer): Buffer {
    this.#isClosed = true
    this.wasFullAtClose = this.#cost > 0 && this.#isFull && !this.hasEnded
    return Buffer.concat([...this.#chunks.splice(0), buffered, ...this.#salvaged.splice(0)])
  }

  /** Counts a frame that is parsed although the connection has paused. */
  countExcessFrame (): void { if (this.#isClosed) this.#framesAfterClose++ }

  #throttle (): void {
    if (this.#isFull) this.#socket.pause()
    else this.#socket.resume()
  }
}
