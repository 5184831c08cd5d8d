import type { OutgoingFrame } from '../../../wire/frame.ts'
import { copyUnpooled } from '../../values/bytes.ts'
import { callAndFinally } from '../../foreign-value.ts'
import type { AnyContext } from '../../handler/context.ts'
import type { AnyHandler } from '../../handler/handler.ts'
import type { CALLBACKS, TerminateReason } from '../../lifecycle.ts'
import { copyFrame } from '../../transport/copy-frame.ts'
import type { CallItem } from '../calls.ts'
import type { MailboxItem } from './mailbox.ts'
import type { Result } from '../../handler/result.ts'

type Callback = Exclude<(typeof CALLBACKS)[number], 'handleInvalid' | 'terminate'>

/** An item in a connection's mailbox: the name of a callback and its first argument. */
export interface ConnectionItem extends MailboxItem, CallItem {
  callback: Callback
  /** For a data message, this is its frame until `handleMessage` has decoded it. */
  input: unknown
  /** For a message of a client that gets receipts: the number of its frame. */
  frame?: number | undefined
  /** True for a message that has gone to `handleInvalid`. */
  isInvalid?: true
  /** True for an info from `publish` or a ref, as opposed to `ws.post` and timers. */
  readonly isRelayed?: boolean
  /** For `init` or a gap: called when its callback has settled. */
  readonly done?: (() => void) | undefined
  /** For a timer: true while its info is queued, so that ticks do not pile up. */
  isWaiting?: boolean
  /** True for the info of a timer that was cancelled after it had fired. */
  isCancelled?: true
  /**
   * Called when the item leaves the mailbox, for those who keep track of it: `InfoMemoryLimit` and
   * `PendingSystemItems`.
   */
  onDeliver?: (() => void) | undefined
}

/** Invokes a handler callback for an item and returns its result. */
type Dispatch = (item: ConnectionItem, state: unknown, ws: AnyContext) => unknown

/**
 * A route's dispatch table, with one function per callback. On a route with a `guard`, the same
 * item is dispatched twice in a row, so that nothing runs between the guard and `handleIn`.
 */
export type DispatchTable = Readonly<Record<Callback | 'handleInvalid', Dispatch>>

/** The entries for data messages, which `messages/callbacks.ts` builds. */
export type MessageDispatch = Pick<DispatchTable, 'guard' | 'handleIn' | 'handleInvalid'>

/** Builds the dispatch table. `unhandled` is called for an info if there is no `handleInfo`. */
export function buildDispatchTable (
  handler: AnyHandler, messages: MessageDispatch, unhandled: (ws: AnyContext) => void
): DispatchTable {
  const call = (name: `handle${'Control' | 'Drain' | 'Presence'}`): Dispatch =>
    ({ input }, state, ws) => handler[name]?.(input as never, state, ws)
  return {
    ...messages,
    init: ({ input }, _state, ws) => handler.init?.(input as never, ws as never),
    handleControl: call('handleControl'),
    handleDrain: call('handleDrain'),
    handleGap: ({ input, done }, state, ws) =>
      callAndFinally(() => handler.handleGap?.(input as never, state, ws), () => done?.()),
    handlePresence: call('handlePresence'),
    handleInfo: (item, state, ws) => {
      if (item.isWaiting === true) item.isWaiting = false
      if (item.onDeliver !== undefined) {
        item.onDeliver()
        // `ws.postInterval` reuses its item.
        item.onDeliver = undefined
      }
      if (handler.handleInfo !== undefined) return handler.handleInfo(item.input, state, ws)
      unhandled(ws)
    }
  }
}

/**
 * Copies a payload that fills less than half of its underlying buffer. A received payload is a view
 * into a socket read of up to 64 KiB, all of which a queued view would keep in memory.
 */
export function copyIfSmallView (data: Buffer): Buffer {
  return data.length * 2 >= data.buffer.byteLength ? data : copyUnpooled(data)
}

/** Whether a `ws.stop` with this reason means that the item's message was not handled. */
export function stopFails (item: ConnectionItem, reason: TerminateReason): boolean {
  return reason.type === 'error' || item.callback === 'guard' || item.isInvalid === true
}

/** `info` is the info from `publish` or a ref that the connection is handling, if any. */
export type EncodeMessage = (message: unknown, info: unknown) => OutgoingFrame

/** Encodes the messages of a result. Returns undefined if it has none. */
export function encodeResult (
  result: Result<unknown>, encode: EncodeMessage, info: unknown
): OutgoingFrame | OutgoingFrame[] | undefined {
  if (result.type === 'ok' || (result.type === 'stop' && result.messages === undefined)) return
  return encodeMessages(result.messages, encode, info)
}

/** Encodes one message or an array of them. Throws if any cannot be encoded, so none is sent. */
export function encodeMessages (
  messages: unknown, encode: EncodeMessage, info: unknown
): OutgoingFrame | OutgoingFrame[] {
  if (!Array.isArray(messages)) return encode(messages, info)
  // Unlike `map`, this visits the holes of a sparse array, so they fail before anything is sent.
  return Array.from(messages, (message: unknown, index) => {
    const frame = encode(message, info)
    // A codec may overwrite its output buffer when it encodes the next message.
    const mayBeOverwritten = index < messages.length - 1 && frame.data !== message
    return mayBeOverwritten ? copyFrame(frame) : frame
  })
}

/** Whether an item's callback is the handler of a one-way message or of a mutation. */
export function isWrite ({ call, callback, isInvalid }: ConnectionItem): boolean {
  return callback === 'handleIn' && isInvalid !== true && (call?.isMutation ?? true)
}
