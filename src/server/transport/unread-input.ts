import { readSync } from 'node:fs'
import type { Duplex } from 'node:stream'

const CHUNK_BYTES = 64 * 1024

/** The internals of a `net.Socket`. The descriptor is -1 on Windows. */
interface SocketInternals {
  readonly encrypted?: boolean
  readonly _handle?: { readonly fd?: number } | null
}

/**
 * Reads the next chunk that the kernel holds for a socket whose write has just failed. Node closes
 * such a socket in the next tick, without reading it. Returns undefined at the end, and for a
 * stream without a descriptor or with TLS.
 */
export function readUnreadInput (socket: Duplex): Buffer | undefined {
  const { encrypted, _handle: handle } = socket as SocketInternals
  const fd = handle?.fd ?? -1
  if (encrypted === true || fd < 0) return undefined
  const chunk = Buffer.allocUnsafeSlow(CHUNK_BYTES)
  try {
    const length = readSync(fd, chunk)
    return length === 0 ? undefined : chunk.subarray(0, length)
  } catch {
    // The socket has failed already, and this is how a read reports the end of its data.
    return undefined
  }
}
