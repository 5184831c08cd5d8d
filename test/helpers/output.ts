import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'

/**
 * Returns a function that reads a program's output up to the next line that contains a string, and
 * resolves with that line. It rejects if the output ends first.
 */
export function watchOutput (output: Readable): (expected: string) => Promise<string> {
  const lines = createInterface({ input: output })[Symbol.asyncIterator]()
  return async (expected) => {
    for (let line = await lines.next(); line.done !== true; line = await lines.next()) {
      if (line.value.includes(expected)) return line.value
    }
    throw new Error(`The program ended without printing "${expected}"`)
  }
}
