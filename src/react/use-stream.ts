import { readStream, type StreamReference } from '../client/index.ts'
import { MessageList } from './message-list.ts'
import { failure, useCall, type CallState, type Update } from './use-call.ts'
import { useLatest } from './use-latest.ts'

/** What `useStream` returns. Checking `status` narrows `error`. */
export type StreamState<Value> = {
  /** What the messages so far have made of `initial`. A failure keeps it. */
  readonly value: Value
  /** Cancels the stream if necessary, and starts over from `initial`. */
  readonly restart: () => void
  /** Cancels a running stream, and keeps its value. The status becomes `ended`. */
  readonly stop: () => void
} & (
  /** `idle` while it is not enabled. `ended` is final, until `restart`. */
  | { readonly status: 'idle' | 'streaming' | 'ended', readonly error: undefined }
  /** The server has failed it, the connection was lost, or `onMessage` threw. Final too. */
  | { readonly status: 'failed', readonly error: Error }
)

/** The options of `useStream`. `onMessage` may change between renders without a restart. */
export interface UseStreamOptions<Message, Value> {
  /** The value before the first message. It is read when the stream starts. */
  readonly initial: Value
  /** Returns a new value with the message applied to it. */
  readonly onMessage: (value: Value, message: NoInfer<Message>) => Value
  /** While false, nothing is read. Default: true. */
  readonly enabled?: boolean | undefined
}

type Reducer = (value: unknown, message: unknown) => unknown

/** Reads a stream into an array while the component is mounted. */
export function useStream<Input, Message> (
  procedure: StreamReference<Input, Message>,
  input: NoInfer<Input>,
  options?: { readonly enabled?: boolean | undefined, readonly onMessage?: never }
): StreamState<Message[]>
/**
 * Reads a stream while the component is mounted, and starts over when the content of the input
 * changes. Unmounting cancels it on the server.
 *
 * In StrictMode, the server still receives the call once. When hot reloading or `<Activity>` runs
 * the effects again, an unfinished stream starts over. `restart` and `stop` are the same functions
 * at every render.
 *
 * @example
 * const { value } = useStream(api.summarize, { boardId }, {
 *   initial: '',
 *   onMessage: (text, token) => text + token
 * })
 */
export function useStream<Input, Message, Value> (
  procedure: StreamReference<Input, Message>,
  input: NoInfer<Input>,
  options: UseStreamOptions<Message, Value>
): StreamState<Value>
export function useStream (
  procedure: StreamReference<unknown, unknown>,
  input: unknown,
  options: Partial<UseStreamOptions<unknown, unknown>> = {}
): CallState & Pick<StreamState<unknown>, 'restart' | 'stop'> {
  const initial = options.onMessage ? options.initial : []
  const reducer = useLatest(options.onMessage)
  const [state, restart, stop] = useCall({
    procedure,
    input,
    enabled: options.enabled ?? true,
    initial: { value: initial, status: 'streaming' },
    start: (update) => startStream(procedure, input, initial, reducer, update)
  })
  return { ...state, value: MessageList.unwrap(state.value), restart, stop }
}

function startStream (
  procedure: StreamReference<unknown, unknown>,
  input: unknown,
  initial: unknown,
  reducer: { readonly current: Reducer | undefined },
  update: Update
): () => void {
  const controller = new AbortController()
  const { signal } = controller

  async function read (): Promise<void> {
    let value = initial
    for await (const message of readStream(procedure, input, { signal })) {
      value = reducer.current
        ? reducer.current(MessageList.unwrap(value), message)
        : MessageList.append(value, message)
      report({ value })
    }
  }

  function report (change: Partial<CallState>): void {
    if (!signal.aborted) update(change)
  }

  read().then(() => report({ status: 'ended' }), (error: unknown) => report(failure(error)))

  return () => {
    controller.abort()
    // Hot reloading and <Activity> keep the state, and read an unfinished stream from its start.
    update(({ status }) => status === 'streaming' ? { value: initial } : {})
  }
}
