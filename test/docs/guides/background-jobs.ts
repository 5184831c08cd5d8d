// Loads the code blocks of the guide on background jobs, for tests on the frozen clock.
import { runBlockWithImports } from '../../helpers/manual/run-block.ts'
import type { Handler } from '../../helpers/server.ts'

export const PAGE = 'docs/guides/background-jobs.md'
/** Replaces the module from which the blocks import `delay`. */
export const TIMERS = { 'node:timers/promises': { setTimeout: delay } }

/** Returns the printed handler of a route. `scope` has the names that its block declares. */
export async function loadHandler (path: string, scope = {}, page = PAGE): Promise<Handler> {
  const handlers = new Map<string, Handler>()
  const app = {
    get: (url: string, route: { websocketHandler: Handler }) =>
      handlers.set(url, route.websocketHandler)
  }
  await runBlockWithImports(page, path, { app, ...scope }, TIMERS)
  return handlers.get(path)!
}

/** Settles after `ms` on the frozen clock, or rejects when the signal is aborted. */
export function delay (
  ms: number, _value: undefined, { signal }: { signal: AbortSignal }
): Promise<void> {
  return new Promise((resolve, reject) => {
    setTimeout(resolve, ms)
    signal.addEventListener('abort', () => reject(signal.reason))
  })
}
