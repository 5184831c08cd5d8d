import type { CallsOwner } from '../owner.ts'

/** For this long after its start, the messages of a join belong to the burst that started it. */
const BURST_MS = 5_000
/** The additional room for a burst, as a multiple of `maxBufferedBytes`. */
const BURST_FACTOR = 16

/**
 * Called after a message of a join. Joins that start together also send their first messages
 * together, faster than a healthy client reads them.
 */
export function makeRoomForBurst (connection: CallsOwner, joinStartedAt: number): void {
  if (performance.now() - joinStartedAt <= BURST_MS) makeRoom(connection)
}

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
  makeRoom (): void { makeRoom(this.#connection) }
}

function makeRoom ({ limits, transport }: CallsOwner): void {
  transport.queue.extendBufferLimit(limits.maxBufferedBytes * BURST_FACTOR)
}
