import { syncBuiltinESMExports } from 'node:module'
import type { Test } from 'tap'

/** Replaces exports of one of Node's modules, also for the files that import them by name. */
export function assignBuiltin (module: object, exports: object): void {
  Object.assign(module, exports)
  syncBuiltinESMExports()
}

/** Like `t.capture`, for a function of one of Node's modules that src/ imports by name. */
export function captureBuiltin (
  t: Test, module: any, name: string, replacement: (...args: any[]) => unknown
): () => Array<{ args: unknown[], returned?: unknown }> {
  // Teardown runs in reverse order, so this follows the one that restores the function.
  t.teardown(syncBuiltinESMExports)
  const takeCalls = t.capture(module, name, replacement)
  syncBuiltinESMExports()
  return takeCalls
}
