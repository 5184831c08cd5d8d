import type { Socket } from 'node:net'

/** A peer with more unread data than this is disconnected. */
const MAX_PENDING_BYTES = 32 * 1024 * 1024
/** With this much unread data, `write` asks the caller to wait. */
const HIGH_WATER_BYTES = 64 * 1024
const CHUNK_BYTES = 64 * 1024
/** Smaller frames are copied into chunks. Larger ones are queued as they are. */
export const LARGE_FRAME_BYTES = 4 * 1024

/**
 * Writes frames to a peer, one write for each tick, and limits what a slow peer makes it retain.
 *
 * Small frames are packed into chunks. Queued one by one, each would cost several times its size
 * in bookkeeping and pin Node's buffer pool, and the limit would not bound memory.
 */
export class FrameWriter {
  readonly #socket: Socket
  readonly #onDrain: () => void
  /** What is waiting for the next write, except for the open part of the chunk. */
  #queue: Buffer[] = []
  #chunk = Buffer.alloc(0)
  /** The part of the chunk that is filled but not in the queue yet. */
  #chunkStart = 0
  #chunkEnd = 0
  /** A write is scheduled or in flight. */
  #isWriting = false
  #acceptedBytes = 0
  #writtenBytes = 0

  /** `onDrain` is called whenever everything has been written. */
  constructor (socket: Socket, onDrain: () => void = () => {}) {
    this.#socket = socket
    this.#onDrain = onDrain
  }

  /** The bytes that the operating system has accepted so far. */
  get writtenBytes (): number {
    return this.#writtenBytes
  }

  get pendingBytes (): number {
    return this.#acceptedBytes - this.#writtenBytes
  }

  /** Queues a frame. Returns false if the peer reads more slowly than this process writes. */
  write (frame: Buffer): boolean {
    if (!this.#socket.writable) return true
    if (frame.length < LARGE_FRAME_BYTES) {
      this.#copyIntoChunk(frame)
    } else {
      this.#queueChunk()
      this.#queue.push(frame)
    }
    this.#acceptedBytes += frame.length
    if (this.pendingBytes > MAX_PENDING_BYTES) this.#socket.destroy()
    if (!this.#isWriting) {
      this.#isWriting = true
      process.nextTick(() => this.#flush())
    }
    return this.pendingBytes < HIGH_WATER_BYTES
  }

  /** Writes everything that is queued, then a last frame, and closes the connection. */
  end (frame: Buffer): void {
    this.write(frame)
    this.#flush()
    this.#socket.end()
  }

  #copyIntoChunk (frame: Buffer): void {
    if (this.#chunkEnd + frame.length > this.#chunk.length) {
      this.#queueChunk()
      this.#chunk = Buffer.allocUnsafeSlow(CHUNK_BYTES)
      this.#chunkStart = 0
      this.#chunkEnd = 0
    }
    this.#chunk.set(frame, this.#chunkEnd)
    this.#chunkEnd += frame.length
  }

  #queueChunk (): void {
    if (this.#chunkEnd === this.#chunkStart) return
    this.#queue.push(this.#chunk.subarray(this.#chunkStart, this.#chunkEnd))
    this.#chunkStart = this.#chunkEnd
  }

  #flush (): void {
    this.#queueChunk()
    const buffers = this.#queue
    this.#queue = []
    const last = buffers.pop()
    if (last === undefined || !this.#socket.writable) {
      this.#isWriting = false
      this.#onDrain()
      return
    }
    const acceptedBytes = this.#acceptedBytes
    this.#socket.cork()
    for (const buffer of buffers) this.#socket.write(buffer)
    // After an error the socket is no longer writable, and its `close` event does the cleanup.
    this.#socket.write(last, () => {
      this.#writtenBytes = acceptedBytes
      this.#flush()
    })
    this.#socket.uncork()
  }
}
