import { isAnyArrayBuffer, isMap, isProxy, isSet } from 'node:util/types'

/** The approximate memory of a property or an element, excluding what it refers to. */
const BYTES_PER_VALUE = 16

/**
 * Estimates the memory that a value retains, up to `maxBytes`. Skips the objects in `counted`, and
 * adds the others to it. Runs no application code, so it cannot see private fields or closures.
 */
export function estimateSize (root: unknown, counted: WeakSet<object>, maxBytes: number): number {
  const pending = [root]
  let bytes = BYTES_PER_VALUE
  while (pending.length > 0 && bytes < maxBytes) {
    const value = pending.pop()
    if (typeof value === 'string') bytes += value.length
    if (typeof value !== 'object' || value === null || counted.has(value)) continue
    counted.add(value)
    if (isAnyArrayBuffer(value)) bytes += value.byteLength
    for (const child of childrenOf(value)) {
      pending.push(child)
      bytes += BYTES_PER_VALUE
      if (bytes >= maxBytes) break
    }
  }
  return Math.min(bytes, maxBytes)
}

function * childrenOf (value: object): Generator<unknown> {
  if (isProxy(value)) return
  if (ArrayBuffer.isView(value)) {
    // A view retains its whole buffer, however small the view is.
    yield value.buffer
  } else if (isMap(value)) {
    yield * Map.prototype.keys.call(value)
    yield * Map.prototype.values.call(value)
  } else if (isSet(value)) {
    yield * Set.prototype.values.call(value)
  } else {
    const keys = Array.isArray(value) ? Array.prototype.keys.call(value) : Object.keys(value)
    // Descriptors, so that getters are not called.
    for (const key of keys) yield Object.getOwnPropertyDescriptor(value, key)?.value
  }
}
