import { useMemo } from 'react'
import {
  refetchOn, type JoinReference, type RefetchMessage, type RefetchOnOptions
} from '../client/index.ts'
import { failure, useCall } from './use-call.ts'
import { interrupt } from './use-join.ts'

/** What `useRefetchOn` returns. The statuses are those of `useJoin`. */
export type RefetchState = {
  /** Leaves if necessary, and starts over. */
  readonly rejoin: () => void
} & (
  | { readonly status: 'idle' | 'live' | 'rejoining' | 'ended', readonly error: undefined }
  | { readonly status: 'joining', readonly error: Error | undefined }
  | { readonly status: 'failed', readonly error: Error }
)

/** The options of `useRefetchOn`. `since` is read when the join starts. */
export interface UseRefetchOnOptions
  extends Pick<RefetchOnOptions<never, never>, 'queryClient' | 'only' | 'throttleMs' | 'since'> {
  /** While false, nothing is joined. Default: true. */
  readonly enabled?: boolean | undefined
}

/**
 * Runs `refetchOn` while the component is mounted, and starts over when `queryClient`, `only` or
 * `throttleMs` changes.
 *
 * Mount it above every loading state. Each new join refetches the queries, so below one it would
 * refetch a failing query for ever.
 *
 * @example
 * const { status } = useRefetchOn(api.changes, undefined, { queryClient: useQueryClient() })
 */
export function useRefetchOn<Input, Result, Message extends RefetchMessage> (
  procedure: JoinReference<Input, Result, Message>,
  input: NoInfer<Input>,
  options: UseRefetchOnOptions
): RefetchState {
  const { queryClient, only, throttleMs, enabled = true } = options
  const [{ status, error }, rejoin] = useCall({
    // Another cache starts it over, as another procedure does.
    procedure: useMemo(() => ({}), [procedure, queryClient]),
    input: [input, only, throttleMs],
    enabled,
    initial: { value: undefined, status: 'joining' },
    start (update) {
      const subscription = refetchOn(procedure, input, {
        ...options,
        onJoin: () => update({ status: 'live', error: undefined }),
        onInterrupt: (error) => update((state) => interrupt(state, error)),
        onEnd: () => update({ status: 'ended', error: undefined }),
        onError: (error) => update(failure(error))
      })
      return () => {
        subscription.leave()
        update(interrupt)
      }
    }
  })
  return { status, error, rejoin } as RefetchState
}
