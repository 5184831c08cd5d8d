/** A queue of bytes that arrive in chunks and are taken in pieces of other sizes. */
export class ByteQueue {
  length = 0
  readonly #chunks: Uint8Array[] = []

  /** Adds chunks without copying them. */
  push (...chunks: Uint8Array[]): void {
    for (const chunk of chunks) {
      this.#chunks.push(chunk)
      this.length += chunk.length
    }
  }

  /** Returns a copy of the first `count` bytes, or of all if there are fewer. */
  peek (count: number): Uint8Array<ArrayBuffer> {
    const bytes = new Uint8Array(Math.min(count, this.length))
    let filled = 0
    for (const chunk of this.#chunks) {
      if (filled >= bytes.length) break
      bytes.set(chunk.subarray(0, bytes.length - filled), filled)
      filled += chunk.length
    }
    return bytes
  }

  /** Removes the first `count` bytes, which must exist. */
  drop (count: number): void {
    let left = count
    let wholeChunks = 0
    for (const chunk of this.#chunks) {
      if (chunk.length > left) {
        this.#chunks[wholeChunks] = chunk.subarray(left)
        break
      }
      left -= chunk.length
      wholeChunks++
    }
    this.#chunks.splice(0, wholeChunks)
    this.length -= count
  }
}
