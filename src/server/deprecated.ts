import { deprecate } from 'node:util'
import { FST_WEBSOCK_UNSENDABLE } from './errors.ts'

/*
 * Compatibility (0.1.0): its programs call `ws.sendAfter`, `ws.sendInterval` and `ref.send`, and
 * pass `fastLane`. Without these aliases they would throw. Each warns once per process.
 */

interface Timer {
  /** Stops the timer. */
  readonly cancel: () => void
}

/** Deprecated methods of `ws`. */
export interface DeprecatedContext<in Info> {
  /** @deprecated Use `postAfter`. */
  readonly sendAfter: (info: Info, ms: number) => Timer
  /** @deprecated Use `postInterval`. */
  readonly sendInterval: (info: Info, ms: number) => Timer
}

/** Deprecated methods of a ref. */
export interface DeprecatedRef<in Info> {
  /** @deprecated Use `post`. */
  readonly send: (info: Info) => boolean
}

/** Deprecated plugin and route options. */
export interface DeprecatedOptions {
  /** @deprecated Remove it: it has no effect. */
  readonly fastLane?: boolean
}

/** Options without the deprecated ones. */
export type Current<O> = Omit<O, keyof DeprecatedOptions>

const warnOfFastLane = deprecate(() => {}, 'The option `fastLane` has no effect: remove it')

/**
 * Defines deprecated aliases. `names` maps each old name to the new one, and `owner` is for the
 * warning.
 */
export function keepOldNames (
  prototype: object, owner: string, names: Readonly<Record<string, string>>
): void {
  for (const [old, name] of Object.entries(names)) {
    const warn = deprecate(() => {}, `${owner}.${old} is now ${owner}.${name}`)
    Object.defineProperty(prototype, old, {
      configurable: true,
      get (this: Record<string, (...args: unknown[]) => unknown>) {
        return (...args: unknown[]) => {
          warn()
          return this[name]?.(...args)
        }
      }
    })
  }
}

export function withoutOldOptions<O extends DeprecatedOptions> (given: O): Current<O> {
  if (given.fastLane === undefined) return given
  warnOfFastLane()
  const { fastLane, ...others } = given
  return others
}

/** Adds a hint about `ws.post` to an error from `ws.send`, which posted infos in 0.1.0. */
export function addPostHint (error: unknown): unknown {
  // An error that names JSON.stringify has found the cause already.
  if (error instanceof FST_WEBSOCK_UNSENDABLE && !error.message.includes('JSON.stringify')) {
    error.message += '. For an info to this connection\'s own handler, call ws.post(info)'
  }
  return error
}
