import type { TerminateReason, WebsocketContext, WebsocketOptions } from '../../src/index.ts'
import { startRoute, type Teardown } from './server.ts'
import { until } from './until.ts'

type Ws = WebsocketContext<any, any, any>

/** Untyped callbacks, so that tests can return invalid results. */
export interface Loose {
  init?: (ws: Ws) => unknown
  handleIn?: (data: string, ws: Ws, state: unknown) => unknown
  handleControl?: (ws: Ws) => unknown
  handleInfo?: (info: unknown, ws: Ws) => unknown
  terminate?: (ws: Ws) => unknown
}

/** Starts a server with short timeouts and one route that records its callback calls. */
export async function startEndings (
  t: Teardown, loose: Loose = {}, options: WebsocketOptions = {}
) {
  /** The calls of all callbacks except `terminate`, with their arguments. */
  const calls: string[] = []
  const ends: Array<{
    reason: TerminateReason, state: unknown, bufferedBytes: number, aborted: boolean
  }> = []
  const call = <T>(name: string, run: () => T): never => {
    calls.push(name)
    return run() as never
  }
  const server = await startRoute(t, {
    init: (_args, ws) => call('init', () => loose.init?.(ws as never)),
    handleIn: ({ data }, state, ws) =>
      call(`in ${String(data)}`, () => loose.handleIn?.(String(data), ws, state)),
    handleControl: (_frame, _state, ws) => call('control', () => loose.handleControl?.(ws)),
    handleInfo: (info, _state, ws) =>
      call(`info ${String(info)}`, () => loose.handleInfo?.(info, ws)),
    terminate (reason, state, ws) {
      ends.push({ reason, state, bufferedBytes: ws.bufferedBytes, aborted: ws.signal.aborted })
      return loose.terminate?.(ws) as never
    }
  }, { closeTimeoutMs: 150, terminateTimeoutMs: 100, ...options })
  const has = (list: 'calls' | 'ends', length = 1): Promise<void> =>
    until(() => (list === 'calls' ? calls : ends).length >= length, `${length} ${list}`)
  return { ...server, calls, ends, until: has }
}
