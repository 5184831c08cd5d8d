import { useCallback, useEffect, useInsertionEffect, useMemo, useRef, useState } from 'react'
import { keyOf } from './input-key.ts'

/** What a join and a stream have in common. */
export interface CallState {
  readonly value: unknown
  readonly error: Error | undefined
  readonly status: string
}

/** Merges fields into the state. */
export type Update = (change: Change | ((state: CallState) => Change)) => void
type Change = Partial<CallState>

/** Starts a call, and returns the function that stops it. */
type Start = (update: Update) => () => void

interface CallDefinition {
  readonly procedure: object
  readonly input: unknown
  readonly enabled: boolean
  /** The value and the status before the first update. */
  readonly initial: Omit<CallState, 'error'>
  readonly start: Start
}

/** One call. A render may create one and be discarded, so only a committed call ever changes. */
interface Call {
  readonly procedure: object
  /** Stands for the input and the number of restarts. Undefined while it is not enabled. */
  readonly key: string | undefined
  readonly initial: CallState
  /** The newest state, which React may not have rendered yet. Not for use in a render. */
  latest: CallState
  /** Set while the call runs. */
  stop?: (() => void) | undefined
}

/**
 * Runs one call for each procedure, input and restart, and holds its state. `end` stops a running
 * call, and gives it the status `ended`.
 *
 * Rendering changes nothing. While a transition to another input is suspended, the call on the
 * screen therefore keeps receiving its updates.
 */
export function useCall (
  definition: CallDefinition
): [state: CallState, restart: () => void, end: () => void] {
  const [restarts, setRestarts] = useState(0)
  const [rendered, setRendered] = useState<{ call: Call, state: CallState }>()
  const committed = useRef<Call | undefined>(undefined)

  const { procedure, enabled, initial } = definition
  const { key, start } = identify(definition, restarts)
  // Memoized, because a component that sets its state while rendering runs again before a commit.
  const fresh = useMemo((): Call => {
    const status = enabled ? initial.status : 'idle'
    const state = { value: initial.value, error: undefined, status }
    return { procedure, key, initial: state, latest: state }
  }, [procedure, key])
  // Hot reloading discards memoized values, but must keep the call.
  const shown = committed.current
  const call = shown?.procedure === procedure && shown.key === key ? shown : fresh

  const update = useCallback((target: Call, change: Parameters<Update>[0]): void => {
    if (target !== committed.current) return
    const fields = typeof change === 'function' ? change(target.latest) : change
    target.latest = { ...target.latest, ...fields }
    setRendered({ call: target, state: target.latest })
  }, [])

  // This runs before all other effects, including those of children, which may call `end`.
  useInsertionEffect(() => { committed.current = call }, [call])

  useEffect(() => {
    // Hot reloading and <Activity> run the effect again, which must not repeat a finished call.
    if (!isUnfinished(call)) return
    call.stop = startSoon(start, (change) => update(call, change))
    return () => stop(call)
  }, [call])

  const restart = useCallback(() => setRestarts((count) => count + 1), [])
  const end = useCallback(() => {
    const current = committed.current
    if (!current || !isUnfinished(current)) return
    update(current, { status: 'ended', error: undefined })
    stop(current)
  }, [])

  return [rendered?.call === call ? rendered.state : call.initial, restart, end]
}

/** Returns the key of a call. An input that has none makes the call fail, and not the render. */
function identify (
  { input, enabled, start }: CallDefinition, restarts: number
): { key: string | undefined, start: Start } {
  if (!enabled) return { key: undefined, start }
  try {
    return { key: `${restarts} ${keyOf(input)}`, start }
  } catch (cause) {
    const fail = (): never => {
      throw new TypeError(`The input cannot be encoded: ${toError(cause).message}`, { cause })
    }
    return { key: `${restarts} invalid`, start: fail }
  }
}

function isUnfinished ({ latest: { status } }: Call): boolean {
  return status !== 'idle' && status !== 'ended' && status !== 'failed'
}

/** Waits a microtask, so that the trial run of StrictMode is stopped before it sends anything. */
function startSoon (start: Start, update: Update): () => void {
  let isStopped = false
  let stopStarted: (() => void) | undefined
  Promise.resolve()
    .then(() => {
      if (!isStopped) stopStarted = start(update)
    })
    .catch((error: unknown) => update(failure(error)))
  return () => {
    isStopped = true
    stopStarted?.()
  }
}

function stop (call: Call): void {
  call.stop?.()
  call.stop = undefined
}

/** Returns the change that ends a call with an error. */
export function failure (thrown: unknown): Change {
  return { status: 'failed', error: toError(thrown) }
}

function toError (thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown), { cause: thrown })
}
