import { environment } from './environment.ts'

/** Few enough for a safe integer, so a server that parses the ref as a number echoes it intact. */
const REF_DIGITS = 15

/**
 * Creates the ref (correlation id) of a request. It is random rather than counted, because servers
 * use it as an idempotency key, which must be unique across page loads and hard to guess.
 */
export function createRef (): string {
  const numbers = new Uint32Array(2)
  // React Native has no `crypto`.
  const random = environment.crypto?.getRandomValues(numbers) ??
    numbers.map(() => Math.random() * 2 ** 32)
  return random.join('').slice(0, REF_DIGITS)
}
