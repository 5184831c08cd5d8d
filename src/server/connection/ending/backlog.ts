import type { CloseFrame } from '../../handler/result.ts'
import type { Log } from '../../logging/log.ts'
import { QUEUED_OVERHEAD_BYTES } from '../../transport/send-backlog.ts'
import type { Calls } from '../calls.ts'
import type { ConnectionCore } from '../core.ts'
import type { ConnectionItem } from '../mailbox/dispatch.ts'
import { logDroppedBacklog, type DropCause } from '../log.ts'
import type { Receipts } from '../receiving/receipts.ts'
import type { CountedBacklog } from './backlogs.ts'
import type { Rejects } from './permissions.ts'

/** A generous estimate of a connection's own memory, with its request. */
const CONNECTION_BYTES = 16 * 1024

export interface BacklogOwner extends ConnectionCore {
  readonly clientKey: string
  readonly getLog: Log
  readonly receipts: Receipts | undefined
  readonly startedCalls: Calls | undefined
  readonly hasState: boolean
  readonly holdsMessage: boolean
  messagesUnhandled: number
  messageDiscarded (input: unknown, bytes: number): void
}

/**
 * The messages of a client that have yet to reach their handler: in the mailbox, in validation or
 * `guard`, or waiting for the slot of a `concurrent` mutation.
 */
export class Backlog implements CountedBacklog {
  /** Set once a shutdown or a limit has dropped a message. `ref.replace` then gives false. */
  isCutShort = false
  readonly key: string
  readonly #connection: BacklogOwner
  readonly #termination: { readonly rejects: Rejects }
  readonly #onEvicted: () => void
  #isHeldCounted = false
  #isHeldTakenBack = false

  constructor (
    connection: BacklogOwner, termination: { readonly rejects: Rejects }, onEvicted: () => void
  ) {
    this.key = connection.clientKey
    this.#connection = connection
    this.#termination = termination
    this.#onEvicted = onEvicted
  }

  /** Whether a message still may reach its handler. One that goes back to its client does not. */
  get exists (): boolean {
    const { holdsMessage, mailbox, receipts } = this.#connection
    if (mailbox.dropped || this.#termination.rejects !== 'nothing') return false
    if ((holdsMessage && !this.handsBackHeld) || this.#waitingMutations > 0) return true
    if (receipts?.isHolding !== true) return mailbox.frames > 0
    return mailbox.count(({ frame }) => frame !== undefined && receipts.admits(frame)) > 0
  }

  /** Whether the message that has left the mailbox goes back to its client. */
  get handsBackHeld (): boolean {
    return this.#isHeldTakenBack && this.#connection.receipts?.handsBack === true
  }

  /** Whether `init` or `guard` has yet to accept one of the messages. */
  get awaitsCheck (): boolean {
    const { hasState, route } = this.#connection
    return (!hasState || route.firstCallback === 'guard') && this.exists
  }

  get #waitingMutations (): number { return this.#connection.startedCalls?.waitingMutations ?? 0 }

  /**
   * Closes the mailbox behind the client's last message. An earlier info or gap stays, because it
   * may revoke the client's access. `handleDrain` does not: its stop must not cost a message.
   */
  keep (): void {
    const { mailbox, route } = this.#connection
    let messagesLeft = mailbox.count(({ callback }) => callback === route.firstCallback)
    mailbox.retain(({ bytes, callback }) => {
      if (callback === route.firstCallback) messagesLeft--
      return bytes !== undefined || (messagesLeft > 0 && callback !== 'handleDrain')
    })
  }

  /** Counts what is left towards the reserve of the app. */
  reserve (): void {
    const { mailbox: { bytes, frames }, route, startedCalls } = this.#connection
    const messageBytes = bytes + frames * QUEUED_OVERHEAD_BYTES + (startedCalls?.inputBytes ?? 0)
    route.backlogs.set(this, CONNECTION_BYTES + messageBytes)
  }

  unreserve (): void { this.#connection.route.backlogs.delete(this) }

  evict (): void {
    this.cut('memory')
    this.#onEvicted()
  }

  /** Drops the messages although the app has not rejected them. Logs and returns their number. */
  cut (cause: DropCause): number {
    const connection = this.#connection
    const before = connection.messagesUnhandled
    // Its guard or its validation may never return.
    if (cause === 'check' || connection.holdsMessage) {
      this.countHeld()
      this.#isHeldCounted = true
    }
    this.drop()
    this.isCutShort = true
    const unhandled = connection.messagesUnhandled - before
    if (unhandled > 0) logDroppedBacklog(connection.getLog, cause, unhandled)
    return unhandled
  }

  /** Returns the message that has left the mailbox to a client with receipts, if possible. */
  handBackHeld (close: CloseFrame): void {
    this.#isHeldTakenBack = this.#connection.receipts?.takeBackLatest(close) === true
  }

  /** Counts the message of an item that will not be delivered, if it has one. */
  countDiscarded ({ callback, input, bytes = 0 }: ConnectionItem): void {
    const { firstCallback } = this.#connection.route
    const hasPassedGuard = callback === 'handleIn' && firstCallback === 'guard'
    if (hasPassedGuard) this.countHeld()
    else if (callback === firstCallback) this.#connection.messageDiscarded(input, bytes)
  }

  /** Counts the loss of a message that has left the mailbox, unless it is accounted for. */
  countHeld (): void {
    if (this.#isHeldCounted) return
    const { receipts } = this.#connection
    if (receipts !== undefined && this.handsBackHeld) receipts.messagesToHandBack++
    else this.#connection.messagesUnhandled++
  }

  /** Call it before a shutdown, or an interrupted `init`, drops the messages. */
  noteLoss (): void {
    const { mailbox, transport } = this.#connection
    this.isCutShort ||= mailbox.frames > 0 || transport.hasReadAhead
  }

  /** Drops the messages, and all other items except `handleDrain`. */
  dropForShutdown (): void {
    this.noteLoss()
    const items = this.#connection.mailbox.retain(({ callback }) => callback === 'handleDrain')
    for (const item of items) this.countDiscarded(item)
  }

  /** Closes and empties the mailbox, and counts the messages that are lost. */
  drop (): void {
    const connection = this.#connection
    const { mailbox, receipts } = connection
    // A mutation that has not started shares the fate of the mailbox.
    if (!mailbox.dropped) connection.messagesUnhandled += this.#waitingMutations
    const items = mailbox.close().concat(receipts?.takeHeld() ?? [])
    for (const item of items) this.countDiscarded(item)
  }
}
