import type { OutgoingFrame } from '../../wire/frame.ts'
import { PreparedMessage } from '../transport/prepared-message.ts'
import type { Cursor } from './route-context.ts'
import type { ConnectionCore } from './core.ts'

export interface DeferredSendsOwner extends ConnectionCore {
  closeSlowPeer (bufferedBytes: number): void
}

interface Deferred {
  /** A frame that a task has sent, or a broadcast. */
  readonly message: OutgoingFrame | PreparedMessage
  readonly bytes: number
  /** Whether it is a broadcast on a topic that the running callback has subscribed to. */
  readonly isFromNewTopic: boolean
}

/**
 * Buffers outgoing messages that must follow the running callback's result. There are two kinds:
 *
 * - Broadcasts on topics that the callback has subscribed to. They wait for the result, however
 *   long it takes, so that a snapshot in the result arrives before the updates to it.
 * - Messages that a task sends right after the callback has started it. They only wait for a
 *   callback that does not await anything, because a callback may await its own task.
 */
export class DeferredSends {
  /** The topics that the running callback has subscribed to. */
  readonly topics = new Set<string>()
  /** The cursors that the running callback has opened. Their replay starts after the result. */
  readonly cursors: Cursor[] = []
  /** The total size of the buffered messages. */
  bytes = 0
  readonly #connection: DeferredSendsOwner
  #deferred: Deferred[] = []
  /** The number of broadcasts rejected because `maxBufferedBytes` were already buffered. */
  #rejected = 0
  /** Whether a message that is sent now counts as a task's, and is therefore deferred. */
  #isInTask = false

  constructor (connection: DeferredSendsOwner) {
    this.#connection = connection
  }

  /** Calls `start`, which starts a task, and defers what the task sends immediately. */
  startTask<Result> (start: () => Result): Result {
    const wasInTask = this.#isInTask
    this.#isInTask = true
    // The result of an async callback that awaits nothing arrives one microtask later. Keep
    // deferring until then, and flush afterwards if the callback is still running.
    queueMicrotask(() => {
      this.#isInTask = true
      queueMicrotask(() => this.flushTaskMessages())
    })
    try {
      return start()
    } finally {
      this.#isInTask = wasInTask
    }
  }

  /** Buffers the frames of `ws.send`. Returns false if the caller must send them now. */
  holdFrames (frames: OutgoingFrame | OutgoingFrame[]): boolean {
    if (!this.#defersTaskMessages()) return false
    for (const frame of [frames].flat()) this.#defer(frame, frame.data.length, false)
    return true
  }

  /** Buffers a broadcast. Returns false if the caller must send it now. */
  holdBroadcast (message: PreparedMessage, topic: string): boolean {
    const isFromNewTopic = this.topics.has(topic)
    if (!isFromNewTopic && !this.#defersTaskMessages()) return false
    if (this.#isFull) this.#rejected++
    else this.#defer(message, message.frame(undefined).bytes.length, isFromNewTopic)
    return true
  }

  /** A full buffer is flushed rather than treated as a slow peer: the client may well keep up. */
  #defersTaskMessages (): boolean {
    if (this.#isInTask && this.#isFull) this.flushTaskMessages()
    return this.#isInTask
  }

  get #isFull (): boolean { return this.bytes >= this.#connection.limits.maxBufferedBytes }

  #defer (message: Deferred['message'], bytes: number, isFromNewTopic: boolean): void {
    this.#deferred.push({ message, bytes, isFromNewTopic })
    this.bytes += bytes
  }

  /** Sends everything that is buffered. Called after the callback's result has been sent. */
  send (): void {
    for (const cursor of this.cursors) cursor.start()
    const { bytes } = this
    this.#flush(() => true)
    if (this.#rejected === 0) return
    const { limits: { slowPeer }, transport: { queue } } = this.#connection
    if (slowPeer === 'drop') queue.drop(this.#rejected)
    else this.#connection.closeSlowPeer(bytes)
  }

  /** Sends the tasks' messages without waiting for the result, and stops deferring them. */
  flushTaskMessages (): void {
    this.#isInTask = false
    this.#flush(({ isFromNewTopic }) => !isFromNewTopic)
  }

  #flush (isDue: (deferred: Deferred) => boolean): void {
    const { queue } = this.#connection.transport
    const all = this.#deferred
    this.#deferred = all.filter((deferred) => !isDue(deferred))
    for (const { message, bytes } of all.filter(isDue)) {
      this.bytes -= bytes
      if (message instanceof PreparedMessage) queue.broadcast(message)
      else queue.sendNow(message)
    }
  }
}
