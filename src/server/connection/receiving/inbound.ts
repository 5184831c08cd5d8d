import type { AnyContext } from '../../handler/context.ts'
import type { Calls, Rejects } from '../calls.ts'
import { CompressedFrame } from './compressed-frame.ts'
import type { ConnectionCore } from '../core.ts'
import type { DecodedNow } from './decoded.ts'
import type { ConnectionItem } from '../mailbox/dispatch.ts'
import type { Finishing } from '../ending/finishing.ts'
import { isForLibrary, mayBeControl, type Receiver } from './library-frames.ts'
import type { Receipts } from './receipts.ts'

/*
 * The two steps of a data message: `queueFrame` when it arrives, and `handleMessage` in its turn.
 */

export interface InboundOwner extends ConnectionCore, Receiver {
  readonly state: unknown
  readonly context: AnyContext
  readonly calls: Calls
  readonly termination: { readonly backlog: { countHeld (): void } }
  readonly finishing: Finishing | undefined
  readonly rejects: Rejects
  readonly isStopping: boolean
  readonly receipts: Receipts | undefined
  holdsMessage: boolean
  isChecking: boolean
  messageDiscarded (input: unknown, bytes: number): void
}

/**
 * Queues a received frame in the mailbox. It is decoded only in its turn, unless it may hold
 * several messages, or one that cannot wait: a response to `ws.ask`, or the control message of a
 * call. `deflated` is its payload, if it arrived compressed.
 */
export function queueFrame (
  connection: InboundOwner, frame: string | Buffer, bytes: number, deflated: Buffer | undefined
): void {
  const { askedQuestions: questions, route } = connection
  const compressed = deflated && compressIfFull(connection, frame, bytes, deflated)
  // A compressed batch is split early only if it may hold a message that cannot wait, so that
  // other routes call `decodeAll` once.
  const mustSplit = (route.hasBatchingCodec && compressed === undefined) ||
    questions?.mayBeAnswer(frame) === true ||
    (takesControlsEarly(connection) && (route.hasBatchingCodec || mayBeControl(frame, bytes)))
  // A frame that cannot be split is queued as it is, so that its problem is reported in its turn.
  const parts = mustSplit ? route.split(frame) : undefined
  if (parts === undefined) return post(connection, compressed ?? frame, bytes)

  const others = parts.filter(({ message }) => questions?.takeAnswer(message) !== true)
  if (others.length === 0) connection.receipts?.answered()
  const postsParts = route.hasBatchingCodec && compressed === undefined
  for (const part of others) {
    if (takeControl(connection, part.message) && others.length === 1) return
    if (postsParts) post(connection, part, bytesOfPart(part, others, bytes))
  }
  if (postsParts || others.length === 0) return
  compressed?.keepOnly(others, parts)
  post(connection, compressed ?? frame, bytes)
}

/** Returns undefined unless the frame must wait in compressed form. */
function compressIfFull (
  connection: InboundOwner, frame: string | Buffer, bytes: number, deflated: Buffer
): CompressedFrame | undefined {
  const { mailbox } = connection
  if (!mailbox.full || mailbox.closed || deflated.length >= bytes) return undefined
  return new CompressedFrame(deflated, frame, isForLibrary(connection, frame, bytes))
}

/** The last message of a batch carries the frame's size, which is in memory until then. */
function bytesOfPart (part: unknown, parts: readonly unknown[], bytes: number): number {
  return part === parts.at(-1) ? bytes : 0
}

/** Applies a frame that holds only a valid `$ack`. Returns false, without effect, for any other. */
export function takeValidAck (
  connection: InboundOwner, frame: string | Buffer, bytes: number
): boolean {
  const parts = mayBeControl(frame, bytes) ? connection.route.split(frame) : undefined
  return parts?.length === 1 && connection.calls.takeValidAck(parts[0]?.message)
}

function takesControlsEarly ({ mailbox, receipts, route }: InboundOwner): boolean {
  return route.hasProcedures && (mailbox.busy || mailbox.closed || receipts?.isHolding === true)
}

/** Returns true if the message has been handled, and need not be queued. */
function takeControl (connection: InboundOwner, message: unknown): boolean {
  return takesControlsEarly(connection) && connection.calls.takeEarly(message)
}

function post (connection: InboundOwner, input: unknown, bytes: number): void {
  const { mailbox, receipts, route } = connection
  const frame = receipts?.post()
  if (mailbox.closed) connection.messageDiscarded(input, bytes)
  else mailbox.post({ callback: route.firstCallback, bytes, input, frame })
}

/**
 * Whether an item waits if the time slice is used up. Only the client's frames do, because only
 * their source can be paused, and not even those if the infos behind them could overflow.
 */
export function mayWaitForTurn (
  { mailbox, route }: InboundOwner, { callback }: ConnectionItem
): boolean {
  return (callback === route.firstCallback || callback === 'handleControl') && !mailbox.hasManyInfos
}

/**
 * Decodes the message in a mailbox item and acts on it. Returns the result of the callback that it
 * calls. If that is a `guard` which accepts the message, the item is then delivered to `handleIn`.
 */
export function handleMessage (connection: InboundOwner, item: ConnectionItem): unknown {
  // Failures before the guard runs are attributed to `handleIn`, as on routes without a guard.
  item.callback = 'handleIn'
  if (item.input instanceof CompressedFrame) {
    item.input = unpack(connection, item.input, item)
    // A batch may be empty.
    if (item.input === undefined) return undefined
  }
  const decoded = connection.route.decode(item.input)
  return decoded.type === 'pending'
    ? handleWhenValidated(connection, item, decoded.decoded)
    : handleDecoded(connection, item, decoded)
}

/** Returns the first input of a frame, if it has any. The rest of a batch is handled next. */
function unpack (
  { mailbox, route }: InboundOwner,
  compressed: CompressedFrame,
  { bytes = 0, frame }: ConnectionItem
): unknown {
  const [first, ...rest] = compressed.unpack(route)
  const callback = route.firstCallback
  const items =
    rest.map((input) => ({ callback, bytes: bytesOfPart(input, rest, bytes), input, frame }))
  mailbox.prepend(items)
  return first
}

/** Like an async `guard`, async validation holds the mailbox, which keeps the calls in order. */
async function handleWhenValidated (
  connection: InboundOwner, item: ConnectionItem, validating: Promise<DecodedNow>
): Promise<unknown> {
  connection.holdsMessage = true
  const decoded = await validating
  connection.holdsMessage = connection.route.firstCallback === 'guard'
  // If the server has closed meanwhile, the call is discarded like the queued messages.
  const { isStopping, mailbox, rejects } = connection
  const isClosed = mailbox.dropped || rejects !== 'nothing' || isStopping
  if (isClosed) connection.termination.backlog.countHeld()
  else if (mayContinue(connection, item)) return handleDecoded(connection, item, decoded)
  // No receipt may confirm it.
  item.frame = undefined
  return undefined
}

/** A deadline may have taken the frame back. It then waits as if it had never begun. */
function mayContinue ({ receipts, route }: InboundOwner, item: ConnectionItem): boolean {
  if (receipts === undefined || item.frame === undefined) return true
  return receipts.resume({ ...item, callback: route.firstCallback }, item.frame)
}

function handleDecoded (
  connection: InboundOwner, item: ConnectionItem, decoded: DecodedNow
): unknown {
  const { context, route } = connection
  switch (decoded.type) {
    case 'ack':
    case 'leave':
      return connection.calls.take(decoded)
    case 'invalid':
      if (decoded.header !== undefined) connection.calls.beginInvalid(item, decoded.header)
      item.input = decoded.problem
      item.isInvalid = true
      return route.dispatch.handleInvalid(item, connection.state, context)
    case 'call':
      connection.calls.begin(item, decoded)
      break
    case 'message':
      break
  }
  connection.finishing?.workStarts()
  item.input = decoded.message
  item.callback = route.firstCallback
  connection.isChecking = item.callback === 'guard' || decoded.type === 'call'
  return route.dispatch[item.callback](item, connection.state, context)
}
