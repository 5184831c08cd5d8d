import { setImmediate as turn } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type * as Client from '../../../src/client/index.ts'
import { randomFrom, type Random } from '../../helpers/random.ts'
import type { Release } from '../release.ts'

/** The server and the client that a program runs on. They may be of different versions. */
export interface Libraries {
  readonly server: Release
  readonly client: typeof Client
}

/** What a program has observed, one event a line. */
export type Trace = readonly string[]

/** A family of programs. A program is JSON, and stays valid without any item of its arrays. */
export interface Family<Program> {
  readonly generate: (random: Random) => Program
  readonly run: (program: Program, libraries: Libraries) => Promise<Trace>
}

export interface Difference<Program> {
  /** The seed of the program before it was shrunk. */
  readonly seed: number
  readonly program: Program
  readonly released: Trace
  readonly current: Trace
}

export interface Comparison {
  readonly released: Libraries
  readonly current: Libraries
  /** The seed of the first program. Each further program has the next one. */
  readonly seed: number
  readonly programs: number
  /** Ends the search, because one cause usually affects many programs, and shrinking is slow. */
  readonly maxDifferences: number
}

export interface Findings<Program> {
  readonly differences: ReadonlyArray<Difference<Program>>
  /** How many programs had traces that differed once, but not when they were repeated. */
  readonly unstable: number
}

/** Runs random programs on both sides, and shrinks each one whose traces differ. */
export async function compare<Program> (
  family: Family<Program>, comparison: Comparison
): Promise<Findings<Program>> {
  const differences: Array<Difference<Program>> = []
  let unstable = 0

  /** Returns the traces if they differ in the same way twice. */
  async function findTraces (program: Program) {
    const runBoth = async () => ({
      released: await family.run(program, comparison.released),
      current: await family.run(program, comparison.current)
    })
    const traces = await runBoth()
    if (isDeepStrictEqual(traces.released, traces.current)) return undefined
    if (isDeepStrictEqual(await runBoth(), traces)) return traces
    unstable++
    return undefined
  }

  async function shrink (difference: Difference<Program>): Promise<Difference<Program>> {
    for (const program of simplify(difference.program) as Iterable<Program>) {
      const traces = await findTraces(program)
      if (traces !== undefined) return await shrink({ seed: difference.seed, program, ...traces })
    }
    return difference
  }

  for (let seed = comparison.seed; seed < comparison.seed + comparison.programs; seed++) {
    const program = family.generate(randomFrom(seed))
    const traces = await findTraces(program)
    if (traces !== undefined) differences.push(await shrink({ seed, program, ...traces }))
    if (differences.length === comparison.maxDifferences) break
  }
  return { differences, unstable }
}

/**
 * Yields each copy of a JSON value that lacks one item of one array, outer arrays first, or in
 * which one more step `settles`, so that the steps that only passed time can be removed.
 */
function * simplify (value: unknown): Generator<unknown> {
  if (Array.isArray(value)) {
    for (let index = value.length - 1; index >= 0; index--) yield value.toSpliced(index, 1)
    for (const [index, item] of value.entries()) {
      for (const smaller of simplify(item)) yield value.with(index, smaller)
    }
  } else if (typeof value === 'object' && value !== null) {
    if ('settles' in value && value.settles === false) yield { ...value, settles: true }
    for (const [key, field] of Object.entries(value)) {
      for (const smaller of simplify(field)) yield { ...value, [key]: smaller }
    }
  }
}

/** Picks a key, with a probability that is proportional to its weight. */
export function pickWeighted<Key extends string> (
  random: Random, weights: Readonly<Partial<Record<Key, number>>>
): Key {
  const entries = Object.entries(weights) as Array<[Key, number]>
  const keys = entries.flatMap(([key, weight]) => Array<Key>(weight).fill(key))
  return keys[random(keys.length)]!
}

/** Waits until every handler has finished or blocked, and its messages have crossed the socket. */
export async function settle (): Promise<void> {
  for (let turns = 0; turns < 40; turns++) await turn()
}

/** Creates a logger that reports errors. A later version may add warnings. */
export function reportErrors (report: (text: string) => void) {
  function write (line: string): void {
    const { msg, err } = JSON.parse(line)
    report(`${msg} ${err?.code ?? ''}`)
  }
  return { level: 'error', stream: { write } }
}

export function fail (statusCode?: number): never {
  throw Object.assign(new Error('failed on purpose'), { statusCode })
}
