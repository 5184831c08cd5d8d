import type { CallsOwner } from '../owner.ts'

/** The additional room for replies, as a multiple of `maxBufferedBytes`. */
const ROOM_FACTOR = 16

/**
 * Paces the reply of a join under `slowPeer: 'drop'`, where no result pauses the mailbox. Otherwise
 * the replies of many joins would overflow the buffer of each new connection.
 */
export class ReplyPacer {
  readonly #connection: CallsOwner
  readonly #droppedBefore: number

  constructor (connection: CallsOwner) {
    this.#connection = connection
    this.#droppedBefore = connection.transport.queue.droppedMessages
  }

  /** False after a drop, because other messages may keep the buffer full for ever. */
  get mustWait (): boolean {
    const { queue } = this.#connection.transport
    return queue.open && !queue.isReady && queue.droppedMessages === this.#droppedBefore
  }

  wait (): Promise<void> { return this.#connection.transport.queue.drainedOrDropped() }

  /** Called before the reply, and again for the messages that follow it. */
  makeRoom (): void {
    const { limits, transport } = this.#connection
    transport.queue.extendBufferLimit(limits.maxBufferedBytes * ROOM_FACTOR)
  }
}
