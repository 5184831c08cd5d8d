import type { Closing } from '../../handler/ref.ts'
import type { Log } from '../../logging/log.ts'
import type { ObservedConnection } from '../../telemetry/telemetry.ts'
import type { ConnectionCore } from '../core.ts'
import { logLateMessages } from '../log.ts'
import type { ConnectionOptions } from '../ports.ts'
import type { Rejects } from './permissions.ts'

export type DepartureOwner = ConnectionCore & ObservedConnection & {
  readonly options: ConnectionOptions
  readonly hasState: boolean
  readonly getLog: Log
  readonly membership: { releaseRevoker (): void }
}

/**
 * Takes an ending connection out of the app: out of the connection limits when its socket closes,
 * and out of the registry when `terminate` has settled too. `ref.replace` waits for it.
 */
export class Departure {
  /** Set if a deadline has closed the connection, and its client will not resend a message. */
  warnsOfLateMessages = false
  readonly #connection: DepartureOwner
  readonly #termination: { readonly rejects: Rejects }
  #isSlotFree = false
  #isSocketClosed = false
  #isSettled = false
  /** Whether all the client's messages were handled. Undefined until `terminate` has finished. */
  #outcome: boolean | undefined
  #closing: Closing | undefined
  #resolveOutcome: ((outcome: boolean) => void) | undefined
  #resolveSettled: (() => void) | undefined

  constructor (connection: DepartureOwner, termination: { readonly rejects: Rejects }) {
    this.#connection = connection
    this.#termination = termination
  }

  /** Whether `terminate` has finished, or a timeout has ended the wait for it. */
  get isSettled (): boolean { return this.#isSettled }

  /** What `ref.replace` waits for. */
  get closing (): Closing {
    this.#closing ??= {
      outcome: new Promise((resolve) => {
        if (this.#outcome !== undefined) resolve(this.#outcome)
        else this.#resolveOutcome = resolve
      }),
      settled: new Promise((resolve) => {
        this.#resolveSettled = () => resolve({ isInInit: !this.#connection.hasState })
        if (this.#isSettled) this.#resolveSettled()
      })
    }
    return this.#closing
  }

  /** `terminate` has finished, or will never be called. */
  finish (allMessagesHandled: boolean): void {
    this.#outcome = allMessagesHandled
    this.#resolveOutcome?.(allMessagesHandled)
    this.settle()
  }

  /**
   * Stops waiting for `terminate`. Only `ref.replace` waits beyond this point, because `terminate`
   * may yet save the state, and `init` may be waiting for an earlier connection.
   */
  settle (): void {
    if (this.#isSettled) return
    this.#isSettled = true
    this.#resolveSettled?.()
    this.#connection.membership.releaseRevoker()
    const { route: { topics }, id, telemetry } = this.#connection
    // No reply can follow, and the socket may wait minutes for the client's close frame.
    telemetry.requests.endUnfinished(id)
    // The connection is about to leave the registry, but a later `replace` needs its outcome.
    if (this.#outcome !== true) topics.remember(id, this.closing)
    this.#reportIfGone()
  }

  /** Lets a full connection limit destroy the socket in favor of a new client. */
  offerSlot (): void {
    if (!this.#isSlotFree) this.#connection.route.onSlotOffered(this.#connection.options)
  }

  /** Takes the connection out of the connection limits, so that its client can open the next. */
  freeSlot (): void {
    if (this.#isSlotFree) return
    this.#isSlotFree = true
    this.#connection.route.onSocketClosed(this.#connection.options)
  }

  socketClosed (): void {
    this.freeSlot()
    this.#isSocketClosed = true
    this.#reportIfGone()
  }

  #reportIfGone (): void {
    if (!this.#isSettled || !this.#isSocketClosed) return
    const { getLog, messagesUnhandled, options, route, telemetry } = this.#connection
    const { rejects } = this.#termination
    if (this.warnsOfLateMessages && messagesUnhandled > 0 && rejects === 'nothing') {
      logLateMessages(getLog, messagesUnhandled)
    }
    telemetry.connectionGone(this.#connection)
    route.onGone(options)
  }
}
