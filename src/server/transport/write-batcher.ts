import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { EventLoop, TickTask } from '../scheduling/event-loop.ts'
import { headerLength, MAX_HEADER_BYTES, writeHeader } from '../protocol/frame-header.ts'
import { writeUtf8 } from '../protocol/short-text.ts'

/** A connection that writes through the batcher. */
export interface BatchWriter {
  readonly socket: Duplex
  /** Writes bytes to the socket. */
  write (bytes: Uint8Array): void
}

/** The maximum size of a batch. A larger frame is written separately. */
export const MAX_BATCH_BYTES = 64 * 1024

/** Views of batches up to this size, which covers most batches, are cached. */
const MAX_CACHED_VIEW_BYTES = 512

/** The largest buffer that is kept for the next large frame. */
const MAX_SPARE_BYTES = 2 * 1024 * 1024
/** The fraction of the spare buffer that a frame must fill to use it. */
const MIN_SPARE_USAGE = 0.75

/**
 * Coalesces the frames that one connection sends during one socket read or tick into a single
 * write. All connections of an app share one buffer, so an idle connection needs none. Payloads are
 * always copied, so callers may reuse their buffers.
 *
 * A batch is flushed when its read or tick ends, or when another connection starts a batch. It does
 * not wait for the other reads of the event loop turn. That would raise throughput with 64
 * connections, but with 4 the server and its clients would idle in turns, and a flooding client
 * would delay quiet ones.
 */
export class WriteBatcher implements TickTask {
  readonly #loop: EventLoop
  #bytes = Buffer.allocUnsafeSlow(MAX_BATCH_BYTES)
  /**
   * Cached views of the start of `#bytes`, by length. Creating a view is slower than filling it.
   */
  #views: Array<Buffer | undefined> = []
  /** The current batch is `#bytes[#start, #end)`. Sockets may still reference earlier bytes. */
  #start = 0
  #end = 0
  /** The buffer of the last large frame that was sent immediately. Reusing it avoids allocation. */
  #spare: Buffer | undefined
  /** The connection that the current batch belongs to. */
  #writer: BatchWriter | undefined
  #activeReads = 0
  #isScheduled = false

  constructor (loop: EventLoop) {
    this.#loop = loop
  }

  /** Returns how many bytes this writer has in the current batch. */
  lengthOf (writer: BatchWriter): number {
    return this.#writer === writer ? this.#end - this.#start : 0
  }

  /** Marks the start of a socket read. `endRead` flushes, so no tick needs to be scheduled. */
  beginRead (): void { this.#activeReads++ }

  endRead (): void {
    this.#activeReads--
    this.flush()
  }

  endTick (): void {
    this.#isScheduled = false
    this.flush()
  }

  /** Adds a text frame. */
  addText (writer: BatchWriter, firstByte: number, text: string): void {
    // A UTF-16 code unit needs at most three bytes in UTF-8.
    const maxLength = text.length * 3 + MAX_HEADER_BYTES
    if (maxLength > MAX_BATCH_BYTES) return this.#addLongText(writer, firstByte, text)
    this.#reserve(writer, maxLength)
    const at = this.#end
    // The header size depends on the encoded length. Assume ASCII instead of measuring first, and
    // move the payload if the header turns out to need four bytes.
    let payloadAt = at + (text.length < 126 ? 2 : 4)
    const length = writeUtf8(this.#bytes, text, payloadAt)
    if (length >= 126 && text.length < 126) {
      this.#bytes.copyWithin(at + 4, payloadAt, payloadAt + length)
      payloadAt = at + 4
    }
    writeHeader(this.#bytes, at, firstByte, length)
    this.#end = payloadAt + length
  }

  /** Adds a frame with a payload of bytes. */
  addBytes (writer: BatchWriter, firstByte: number, data: Uint8Array): void {
    const maxLength = MAX_HEADER_BYTES + data.length
    if (maxLength > MAX_BATCH_BYTES) return this.#writeLarge(writer, firstByte, data, data.length)
    this.#reserve(writer, maxLength)
    const payloadAt = writeHeader(this.#bytes, this.#end, firstByte, data.length)
    // Throws for a detached buffer. `#end` has not moved yet, so no stray header is sent.
    this.#bytes.set(data, payloadAt)
    this.#end = payloadAt + data.length
  }

  /** Adds already encoded frames. They must never change, because large ones are not copied. */
  addFramed (writer: BatchWriter, frames: Uint8Array): void {
    const fitsInBatch = frames.length <= MAX_BATCH_BYTES
    this.#reserve(writer, fitsInBatch ? frames.length : 0)
    if (fitsInBatch) this.#append(frames)
    else this.#writeAfterBatch(writer, frames)
  }

  /** Writes the current batch, whichever connection it belongs to. */
  flush (): void {
    const [writer, start, end] = [this.#writer, this.#start, this.#end]
    this.#writer = undefined
    if (writer === undefined || start === end) return
    // Advance before writing: an in-memory stream may emit data during `write`, and frames sent in
    // response must be appended after this batch.
    this.#start = end
    const buffer = this.#bytes
    const isReleased = this.#write(writer, this.#view(start, end))
    const nothingWasAdded = this.#end === end && this.#bytes === buffer
    if (isReleased && nothingWasAdded) {
      // Reuse the same memory, which is still in the CPU cache.
      this.#start = this.#end = start
    }
  }

  #addLongText (writer: BatchWriter, firstByte: number, text: string): void {
    const length = Buffer.byteLength(text)
    const maxLength = MAX_HEADER_BYTES + length
    if (maxLength > MAX_BATCH_BYTES) return this.#writeLarge(writer, firstByte, text, length)
    this.#reserve(writer, maxLength)
    const payloadAt = writeHeader(this.#bytes, this.#end, firstByte, length)
    this.#end = payloadAt + writeUtf8(this.#bytes, text, payloadAt)
  }

  /**
   * Writes a frame that does not fit in a batch. `length` is the size of the payload in bytes.
   *
   * The payload must be copied first: a socket keeps a reference to whatever the kernel does not
   * accept immediately, and that is only known after the write.
   */
  #writeLarge (
    writer: BatchWriter, firstByte: number, data: string | Uint8Array, length: number
  ): void {
    const frameLength = headerLength(length) + length
    const buffer = this.#takeSpare(frameLength) ?? Buffer.allocUnsafeSlow(frameLength)
    const payloadAt = writeHeader(buffer, 0, firstByte, length)
    if (typeof data === 'string') buffer.write(data, payloadAt)
    else buffer.set(data, payloadAt)
    this.#reserve(writer, 0)
    this.#writeAfterBatch(writer, buffer.subarray(0, frameLength))
    const wasSent = writer.socket instanceof Socket && writer.socket.writableLength === 0
    if (wasSent && buffer.length <= MAX_SPARE_BYTES) this.#spare = buffer
  }

  /** Removes and returns the spare buffer, if a frame of this length fills most of it. */
  #takeSpare (frameLength: number): Buffer | undefined {
    const spare = this.#spare
    if (spare === undefined || spare.length < frameLength) return undefined
    // The socket may retain the whole buffer, while `maxBufferedBytes` counts only the frame.
    if (frameLength < spare.length * MIN_SPARE_USAGE) return undefined
    this.#spare = undefined
    return spare
  }

  #view (start: number, end: number): Buffer {
    if (start > 0 || end > MAX_CACHED_VIEW_BYTES) return this.#bytes.subarray(start, end)
    return (this.#views[end] ??= this.#bytes.subarray(0, end))
  }

  /** Writes a view of the shared buffer. Returns false if the socket still references it. */
  #write (writer: BatchWriter, bytes: Buffer): boolean {
    const { socket } = writer
    // A write that will be queued is copied, or it would keep the whole shared buffer alive. So is
    // a write to a generic stream: only a `net.Socket` is known to be done with the bytes once
    // `writableLength` is 0.
    const mustCopy = socket.writableLength > 0 || !(socket instanceof Socket)
    writer.write(mustCopy ? Uint8Array.prototype.slice.call(bytes) : bytes)
    return mustCopy || socket.writableLength === 0
  }

  #append (data: Uint8Array): void {
    this.#bytes.set(data, this.#end)
    this.#end += data.length
  }

  /** Writes the current batch and then `data`, in one system call. */
  #writeAfterBatch (writer: BatchWriter, data: Uint8Array): void {
    writer.socket.cork()
    this.flush()
    writer.write(data)
    writer.socket.uncork()
  }

  /** Ensures that the current batch belongs to this writer and has room. */
  #reserve (writer: BatchWriter, length: number): void {
    while (this.#writer !== writer || MAX_BATCH_BYTES - this.#end < length) {
      // A flush can run code that starts another batch, so check again after each step.
      if (this.#writer === undefined) this.#startBatch(writer, length)
      else this.flush()
    }
  }

  #startBatch (writer: BatchWriter, length: number): void {
    this.#writer = writer
    if (MAX_BATCH_BYTES - this.#end < length) {
      this.#bytes = Buffer.allocUnsafeSlow(MAX_BATCH_BYTES)
      this.#views = []
      this.#start = this.#end = 0
    }
    if (this.#activeReads > 0 || this.#isScheduled) return
    this.#isScheduled = true
    this.#loop.atEndOfTick(this)
  }
}
