import { STABLE_CONNECTION_MS } from '../backoff.ts'
import { ABNORMAL } from '../close-causes.ts'
import { ON_TIMEOUT } from '../connection/fallback-symbols.ts'
import type { WebSocketLike } from '../types.ts'
import { readUpgradeStatus, type SocketErrorEvent } from '../connection/upgrade-status.ts'

export interface ObservableSocket extends WebSocketLike {
  [ON_TIMEOUT]?: () => void
  addEventListener (type: string, listener: (event: SocketEvent) => void): void
}

interface SocketEvent extends SocketErrorEvent {
  readonly code?: number
}

/**
 * How a WebSocket has ended.
 *
 * - `worked`: it has lasted, or has closed with a close frame.
 * - `rejected`: it did not open, for a reason that may be temporary, such as an overloaded server.
 * - `failed`: it got a lasting rejection or no response, or a proxy has cut it after the 101.
 */
export type Outcome = 'worked' | 'rejected' | 'failed'

const TOO_MANY_REQUESTS = 429
const FIRST_SERVER_ERROR = 500

/** Reports once how a socket has ended. */
export function onOutcome (socket: ObservableSocket, report: (outcome: Outcome) => void): void {
  let openedAt: number | undefined
  let hasEnded = false
  const end = (outcome: Outcome): void => {
    if (!hasEnded) report(outcome)
    hasEnded = true
  }
  const handleEnd = (event: SocketEvent): void => end(classify(event, openedAt))
  socket.addEventListener('open', () => { openedAt = Date.now() })
  socket.addEventListener('error', handleEnd)
  socket.addEventListener('close', handleEnd)

  // The events that follow a timeout of `connect` look like a rejection.
  socket[ON_TIMEOUT] = () => end('failed')
}

function classify (event: SocketEvent, openedAt: number | undefined): Outcome {
  if ((event.code ?? ABNORMAL) !== ABNORMAL) return 'worked'
  if (openedAt !== undefined) {
    return Date.now() - openedAt >= STABLE_CONNECTION_MS ? 'worked' : 'failed'
  }
  const status = readUpgradeStatus(event)
  // Browsers do not reveal the status.
  if (status === undefined) return 'rejected'
  return status >= FIRST_SERVER_ERROR || status === TOO_MANY_REQUESTS ? 'rejected' : 'failed'
}
