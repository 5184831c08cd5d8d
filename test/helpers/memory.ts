import { setImmediate as nextTurn } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

export const KIB = 1024
export const MIB = 1024 * KIB

setFlagsFromString('--expose-gc')
const gc = runInNewContext('gc') as () => void

export async function collectGarbage (): Promise<void> {
  // V8 frees buffers in the background. The second collection waits for the first one's work.
  for (let pass = 0; pass < 2; pass++) {
    await nextTurn()
    gc()
  }
}

/** Returns the bytes that the process uses after garbage collection: heap and buffers. */
export async function usedMemory (): Promise<number> {
  await collectGarbage()
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}

/**
 * Runs `action` and returns by how many bytes the process has grown, after garbage collection.
 * Compiled code and caches add up to about 1 MiB, so test with limits of several MiB.
 */
export async function retainedBy (action: () => unknown): Promise<number> {
  const before = await usedMemory()
  await action()
  return await usedMemory() - before
}

/** The flags of `disableJit`, for a child process. */
export const NO_JIT_FLAGS = ['--no-opt', '--no-maglev', '--no-sparkplug', '--no-flush-bytecode']

/**
 * Stops V8 from compiling hot functions and discarding unused ones, for the rest of the process.
 * Either changes the heap by 100 kB or more at a time that depends on the machine's load. Call it
 * before a warm-up, in a test whose limits are tighter than that.
 */
export function disableJit (): void {
  for (const flag of NO_JIT_FLAGS) setFlagsFromString(flag)
}

/**
 * Uses up Node's current buffer pool, as the short-lived buffers of a busy application do. Call it
 * between messages: each retained view of the pool then keeps a whole pool alive.
 */
export function exhaustBufferPool (): void {
  const pool = Buffer.allocUnsafe(1).buffer
  const largestPooledSize = (Buffer.poolSize >>> 1) - 1
  let current = pool
  while (current === pool) current = Buffer.allocUnsafe(largestPooledSize).buffer
}
