import { REF_DIGITS } from '../wire/procedure.ts'
import { environment } from './environment.ts'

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
