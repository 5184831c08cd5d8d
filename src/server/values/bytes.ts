/**
 * Copies bytes, or encodes a string as UTF-8, into a Buffer that has its own memory.
 *
 * Use it for data that is retained after the current call. `Buffer.from`, `Buffer.concat` and
 * `Buffer.allocUnsafe` return small buffers as views of Node's shared pool, and a view keeps the
 * whole pool (`Buffer.poolSize`) alive. A limit that counts the bytes of such views does not bound
 * memory.
 */
export function copyUnpooled (data: string | Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(Buffer.byteLength(data))
  if (typeof data === 'string') copy.write(data)
  else copy.set(data)
  return copy
}

/**
 * Returns `bytes` if it spans its whole `ArrayBuffer`, and otherwise an unpooled copy, so that
 * retaining the result retains nothing else.
 *
 * Use it only for bytes that nobody will modify. For a caller's buffer, use {@link copyUnpooled}.
 */
export function compact<Bytes extends Uint8Array> (bytes: Bytes): Bytes | Buffer {
  return bytes.byteLength === bytes.buffer.byteLength ? bytes : copyUnpooled(bytes)
}

/**
 * Copies a string. V8 represents a substring as a view of its source, so a short key that was cut
 * from a large message, or from a URL with a credential, would keep all of that in memory.
 */
export function copyString (text: string): string {
  return JSON.parse(JSON.stringify(text)) as string
}
