/** A binary codec can carry a number of 17 digits in 5 bytes. */
const MAX_NUMBER_SIZE = 10

/**
 * Returns about the length that a received value has as JSON, whichever codec has carried it.
 * A codec may decode cycles and shared parts, so each object counts once.
 */
export function sizeOf (message: unknown): number {
  const containers = new Set<object>()
  let size = 0
  const add = (value: unknown): void => {
    size += ownSizeOf(value)
    if (typeof value === 'object' && value !== null) containers.add(value)
  }
  add(message)
  // The loop also visits the containers that it adds.
  for (const container of containers) {
    if (ArrayBuffer.isView(container)) {
      size += container.byteLength
    } else if (Array.isArray(container) || container instanceof Set) {
      for (const item of container) add(item)
    } else {
      const entries = container instanceof Map ? container : Object.entries(container)
      for (const [key, value] of entries) {
        add(key)
        add(value)
      }
    }
  }
  return size
}

function ownSizeOf (value: unknown): number {
  if (typeof value === 'string') return value.length + 3
  if (typeof value !== 'number') return 2
  // Only its significant digits: `1e20` is short on the wire.
  return Math.max(2, Math.min(value.toExponential().indexOf('e'), MAX_NUMBER_SIZE))
}
