import { rejectsMessage } from '../close-causes.ts'
import type { ConnectionEnd } from '../types.ts'
import type { Ledger } from './ledger.ts'
import type { OutgoingMessage } from './outgoing-message.ts'

/**
 * Tells whether a connection has shortened the backlog, which is what was waiting when it opened.
 * Start-up messages are new on each connection, so they are never progress.
 */
export class Progress {
  /** The `order` of the last message of the backlog, and the number of its messages. */
  #lastOrder = 0
  #length = 0
  /** How many messages the previous connection has left, without the one that has ended it. */
  #leftBefore = 0

  opened (backlog: Iterable<OutgoingMessage>, lastOrder: number): void {
    this.#lastOrder = lastOrder
    this.#length = [...backlog].filter(isOrdinary).length
  }

  /**
   * Returns true if the next connection will get further than the one that has ended, and false if
   * this one has got nowhere. Undefined means that only its duration can tell.
   */
  judge (
    end: ConnectionEnd, ledger: Ledger, queue: Iterable<OutgoingMessage>
  ): boolean | undefined {
    const { culprit } = ledger
    const isBacklog = ({ order }: OutgoingMessage): boolean => !!order && order <= this.#lastOrder
    // It includes a culprit. One whose callback throws is not gone, because the server may be ill.
    const left = [...ledger.messages, ...queue].filter(isOrdinary)
    const othersLeft = left.filter((message) => message !== culprit).length
    // An invalid message is gone, unless the application sends another for each one.
    const isShorter =
      left.length < this.#length || (rejectsMessage(end) && othersLeft < this.#leftBefore)
    this.#leftBefore = othersLeft

    if (culprit && isBacklog(culprit) && othersLeft > 0 && isShorter) return true
    const isStuck = this.#length > 0 && left.filter(isBacklog).length >= this.#length
    return isStuck || ledger.endedInInit ? false : undefined
  }
}

/** False for joins, answers and the messages of `onOpen`. */
function isOrdinary ({ order, isControl }: OutgoingMessage): boolean {
  return !!order && !isControl
}
