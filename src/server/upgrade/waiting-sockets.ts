import type { Duplex } from 'node:stream'
import { StallAwareTimeout } from '../scheduling/event-loop.ts'
import type { UpgradeContext } from './upgrade.ts'

/**
 * Times out upgrade sockets that are waiting for another 'upgrade' listener, or for the response to
 * an earlier pipelined request. Node no longer manages these sockets.
 */
export class WaitingSockets {
  readonly #app: UpgradeContext
  /** For each socket, a function that restarts its timer. */
  readonly #timerSetters = new Set<(ms: number) => void>()
  #isClosing = false

  constructor (app: UpgradeContext) {
    this.#app = app
  }

  /**
   * Calls `onTimeout` after `upgradeTimeoutMs`, and returns a function that cancels the wait.
   * Meanwhile it handles socket errors, because an unhandled TCP reset would crash the process.
   */
  add (socket: Duplex, onTimeout: () => void): () => void {
    let timer: StallAwareTimeout | undefined
    const setTimer = (ms: number): void => {
      timer?.stop()
      timer = new StallAwareTimeout(this.#app.loop, ms, () => {
        release()
        onTimeout()
      })
    }
    const release = (): void => {
      timer?.stop()
      this.#timerSetters.delete(setTimer)
      socket.off('close', release)
      // The 'error' event of a destroyed socket may still follow.
      if (!socket.destroyed) socket.off('error', destroy)
    }
    socket.on('error', destroy).on('close', release)
    this.#timerSetters.add(setTimer)
    const { closeTimeoutMs, upgradeTimeoutMs } = this.#app.timeouts
    setTimer(this.#isClosing ? closeTimeoutMs : upgradeTimeoutMs)
    return release
  }

  /** Called on shutdown. Current and future sockets get only `closeTimeoutMs` from here on. */
  close (): void {
    this.#isClosing = true
    for (const setTimer of this.#timerSetters) setTimer(this.#app.timeouts.closeTimeoutMs)
  }
}

/** An event listener that destroys the socket that emitted the event. */
export function destroy (this: Duplex): void {
  this.destroy()
}

/** Undefined for a generic stream. */
export function bytesWritten (socket: Duplex): number | undefined {
  return (socket as { bytesWritten?: number }).bytesWritten
}
