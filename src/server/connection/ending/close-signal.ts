import { setMaxListeners } from 'node:events'

/** Implements `ws.signal`, whose `AbortSignal` is created only if the app reads it. */
export class CloseSignal {
  #controller: AbortController | undefined
  #isAborted = false

  get signal (): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController()
      // A handler may add a listener per operation, so many listeners do not indicate a leak.
      setMaxListeners(0, this.#controller.signal)
      if (this.#isAborted) this.#controller.abort()
    }
    return this.#controller.signal
  }

  get isAborted (): boolean { return this.#isAborted }
  /** Whether a check may have seen the abort, and given up. None has if nothing has the signal. */
  get isAbortVisible (): boolean { return this.#isAborted && this.#controller !== undefined }

  /** Runs the app's listeners. */
  abort (): void {
    this.#isAborted = true
    this.#controller?.abort()
  }

  /** Whether an error only reports the abort. */
  hasCaused (error: unknown): boolean {
    return this.isAbortVisible && isAbortOf(this.signal, error)
  }
}

/** Whether an error only reports the abort of this signal, which must be aborted. */
export function isAbortOf ({ reason }: AbortSignal, error: unknown): boolean {
  // By identity, because the app's own timeout is an `AbortError` too.
  try {
    const { name, cause } = error as Error
    return error === reason || (name === 'AbortError' && cause === reason)
  } catch {
    // Anything can be thrown, including null and objects whose getters throw.
    return false
  }
}
