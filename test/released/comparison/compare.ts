import { isDeepStrictEqual } from 'node:util'
import { randomFrom } from '../../helpers/random.ts'
import type { Libraries } from '../baseline.ts'
import { generateProcedureProgram, type ProcedureProgram } from './procedure-programs.ts'
import { runProgram, type Trace } from './procedures.ts'

export interface Difference {
  /** The seed of the program before it was shrunk. */
  readonly seed: number
  readonly program: ProcedureProgram
  readonly baseline: Trace
  readonly current: Trace
}

export interface Comparison {
  readonly baseline: Libraries
  readonly current: Libraries
  /** The seed of the first program. Each further program has the next one. */
  readonly seed: number
  readonly programs: number
  /** Ends the search, because one cause usually affects many programs, and shrinking is slow. */
  readonly maxDifferences: number
}

export interface Findings {
  readonly differences: readonly Difference[]
  /** How many programs had traces that differed once, but not when they were repeated. */
  readonly unstable: number
}

/** Runs random programs on both sides, and shrinks each one whose traces differ. */
export async function compare (comparison: Comparison): Promise<Findings> {
  const differences: Difference[] = []
  let unstable = 0

  /** Returns the traces if they differ in the same way twice. */
  async function findTraces (program: ProcedureProgram) {
    const runBoth = async () => ({
      baseline: await runProgram(program, comparison.baseline),
      current: await runProgram(program, comparison.current)
    })
    const traces = await runBoth()
    if (isDeepStrictEqual(traces.baseline, traces.current)) return undefined
    if (isDeepStrictEqual(await runBoth(), traces)) return traces
    unstable++
    return undefined
  }

  async function shrink (difference: Difference): Promise<Difference> {
    for (const program of simplify(difference.program) as Iterable<ProcedureProgram>) {
      const traces = await findTraces(program)
      if (traces !== undefined) return await shrink({ seed: difference.seed, program, ...traces })
    }
    return difference
  }

  for (let seed = comparison.seed; seed < comparison.seed + comparison.programs; seed++) {
    const program = generateProcedureProgram(randomFrom(seed))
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
