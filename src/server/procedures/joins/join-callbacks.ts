import { randomUUID } from 'node:crypto'
import { isThenable } from '../../foreign-value.ts'

/** A join, which runs its handler and its listeners through `JoinCallbacks`. */
export interface JoinCallbackRunner {
  runCallback (code: () => unknown): unknown
}

/**
 * Runs the handler and the listeners of one join, and tells whether an exception would reach one of
 * them. Anywhere else, as in a timer, it would end the process or fail somebody else's call.
 *
 * A timer can fire while the handler awaits, and it inherits the handler's `AsyncLocalStorage`
 * context. What tells the two apart is V8's async stack trace, which lists the functions that await
 * the running code. It is read only after a mistake. Other runtimes, and async functions that were
 * compiled to generators, have no such trace, so after an `await` their mistake is only logged.
 */
export class JoinCallbacks {
  /** How many calls of `run` are on the stack. */
  #depth = 0
  /** How many of their promises are pending. */
  #pending = 0
  /** Awaits those promises. Each join has its own function, which a stack trace can identify. */
  #follow: ((running: PromiseLike<unknown>) => Promise<unknown>) | undefined
  readonly #onIdle: () => void

  /** `onIdle` is called whenever nothing is running any more. */
  constructor (onIdle: () => void) {
    this.#onIdle = onIdle
  }

  run (code: () => unknown): unknown {
    this.#depth++
    try {
      const value = code()
      return isThenable(value) ? (this.#follow ??= this.#buildFollow())(value) : value
    } finally {
      this.#depth--
      this.#checkIdle()
    }
  }

  #buildFollow (): (running: PromiseLike<unknown>) => Promise<unknown> {
    return async (running) => {
      this.#pending++
      try {
        return await running
      } finally {
        this.#pending--
        this.#checkIdle()
      }
    }
  }

  #checkIdle (): void {
    if (this.#depth === 0 && this.#pending === 0) this.#onIdle()
  }

  /** True if the caller is called or awaited by code that `run` has started. */
  get isRunning (): boolean {
    if (this.#depth > 0) return true
    if (this.#pending === 0) return false
    const name = `join_${randomUUID()}`
    Object.defineProperty(this.#follow, 'name', { value: name })
    return captureStack().includes(name)
  }
}

/** Bypasses the app's format, such as that of a source map tool, which may rename functions. */
function captureStack (): string {
  const { stackTraceLimit, prepareStackTrace } = Error
  // Unlike an assignment, this does not throw under `--frozen-intrinsics`.
  Reflect.set(Error, 'stackTraceLimit', Infinity)
  Reflect.set(Error, 'prepareStackTrace', listFunctionNames)
  try {
    return String(new Error().stack)
  } finally {
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
    Reflect.set(Error, 'prepareStackTrace', prepareStackTrace)
  }
}

function listFunctionNames (_error: Error, frames: NodeJS.CallSite[]): string {
  return frames.map((frame) => frame.getFunctionName()).join('\n')
}
