import { createHash, timingSafeEqual } from 'node:crypto'

/** Compares two secrets in constant time. */
export function isSameSecret (a: string, b: string): boolean {
  return timingSafeEqual(digest(a), digest(b))
}

/** `timingSafeEqual` needs inputs of equal length. */
function digest (secret: string): Buffer {
  return createHash('sha256').update(secret).digest()
}
