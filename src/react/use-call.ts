import { useCallback, useEffect, useState } from 'react'
import { keyOf } from './input-key.ts'

/** What a join and a stream have in common. */
export interface CallState {
  readonly value: unknown
  readonly error: Error | undefined
  readonly status: string
}

/** Merges fields into the state. React may run the function form later, and more than once. */
export type Update = (change: Change | ((state: CallState) => Change)) => void
type Change = Partial<CallState>

interface CallDefinition {
  readonly procedure: object
  readonly input: unknown
  readonly enabled: boolean
  /** The value and the status before the first update. */
  readonly initial: Omit<CallState, 'error'>
  /** Starts the call, and returns the function that stops it. */
  readonly start: (update: Update) => () => void
}

/** The state of one call, with what identifies that call. */
interface Call {
  readonly procedure: object
  /** Stands for the input and the number of restarts. Undefined while it is not enabled. */
  readonly key: string | undefined
  readonly state: CallState
}

/** Runs one call for each procedure, input and restart, and holds its state. */
export function useCall (definition: CallDefinition): [state: CallState, restart: () => void] {
  const { procedure, input, enabled, initial, start } = definition
  const [restarts, setRestarts] = useState(0)
  const restart = useCallback(() => setRestarts((count) => count + 1), [])

  const key = enabled ? `${restarts} ${keyOf(input)}` : undefined
  const isCurrent = (call: Call): boolean => call.procedure === procedure && call.key === key
  const status = enabled ? initial.status : 'idle'
  const fresh: Call = { procedure, key, state: { value: initial.value, error: undefined, status } }

  const [stored, setStored] = useState(fresh)
  // Not in an effect, or one render would show the value of the previous room or user.
  if (!isCurrent(stored)) setStored(fresh)
  const { state } = isCurrent(stored) ? stored : fresh

  useEffect(() => {
    // Hot reloading and <Activity> run the effect again, which must not repeat a finished call.
    if (!enabled || state.status === 'ended' || state.status === 'failed') return

    const update: Update = (change) => setStored((call) => {
      if (!isCurrent(call)) return call
      const fields = typeof change === 'function' ? change(call.state) : change
      return { ...call, state: { ...call.state, ...fields } }
    })
    return startSoon(start, update)
  }, [procedure, key])

  return [state, restart]
}

/** Waits a microtask, so that the trial run of StrictMode is stopped before it sends anything. */
function startSoon (start: CallDefinition['start'], update: Update): () => void {
  let isStopped = false
  let stop: (() => void) | undefined
  Promise.resolve()
    .then(() => {
      if (!isStopped) stop = start(update)
    })
    .catch((error: unknown) => update(failure(error)))
  return () => {
    isStopped = true
    stop?.()
  }
}

/** Returns the change that ends a call with an error. */
export function failure (thrown: unknown): Change {
  const error = thrown instanceof Error ? thrown : new Error(String(thrown), { cause: thrown })
  return { status: 'failed', error }
}
