import type { Arbitrary } from 'fast-check'

/** The seed of all random tests: `FUZZ_SEED=7 npx tap test/NAME.test.ts` repeats a run. */
export const FUZZ_SEED = Number(process.env.FUZZ_SEED ?? 20_260_101)

export type Random = (below: number) => number

/** The mulberry32 generator. Returns integers from 0 up to, but not including, `below`. */
export function randomFrom (seed: number): Random {
  return (below) => {
    seed = (seed + 0x6d2b79f5) | 0
    let mixed = Math.imul(seed ^ (seed >>> 15), 1 | seed)
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed
    return ((mixed ^ (mixed >>> 14)) >>> 0) % below
  }
}

export function pick<T> (random: Random, from: readonly T[]): T {
  return from[random(from.length)] as T
}

/** Calls `run` with each item in random order, then with random items for `seconds`. */
export async function tryAll<T> (
  random: Random, items: readonly T[], seconds: number, run: (item: T) => Promise<unknown>
): Promise<void> {
  const waiting = [...items]
  const end = Date.now() + seconds * 1000
  while (waiting.length > 0 || Date.now() < end) {
    await run(waiting.splice(random(waiting.length), 1)[0] ?? pick(random, items))
  }
}

/** The fast-check settings. A failure prints its seed and path: `FUZZ_SEED=… FUZZ_PATH=…` */
export function runs (count: number): { seed: number, path?: string, numRuns: number } {
  const { FUZZ_PATH: path, FUZZ_RUNS: given } = process.env
  return { seed: FUZZ_SEED, ...path === undefined ? {} : { path }, numRuns: Number(given ?? count) }
}

/** Alternatives for `fc.oneof`, each with its weight. */
export function weigh<T> (...rows: ReadonlyArray<readonly [weight: number, from: Arbitrary<T>]>) {
  return rows.map(([weight, arbitrary]) => ({ weight, arbitrary }))
}
