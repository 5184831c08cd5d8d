import type { Teardown } from './server.ts'

/**
 * Counts the steps of all iterations over maps, sets and generators, until the test ends. Unlike a
 * duration, that measure of work is the same on every machine.
 */
export function countIterationSteps (t: Teardown): () => number {
  let steps = 0
  const prototypes = [
    Object.getPrototypeOf(new Map().values()),
    Object.getPrototypeOf(new Set().values()),
    Object.getPrototypeOf(function * () {}).prototype
  ]
  for (const prototype of prototypes) {
    const { next } = prototype
    prototype.next = function (this: unknown, ...args: unknown[]) {
      steps++
      return next.apply(this, args)
    }
    t.teardown(() => { prototype.next = next })
  }
  for (const prototype of [Map.prototype, Set.prototype] as any[]) {
    const { forEach } = prototype
    prototype.forEach = function (this: { size: number }, ...args: unknown[]) {
      steps += this.size
      return forEach.apply(this, args)
    }
    t.teardown(() => { prototype.forEach = forEach })
  }
  return () => steps
}
