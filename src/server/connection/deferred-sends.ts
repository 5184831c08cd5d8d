import type { OutgoingFrame } from '../../wire/frame.ts'
import { PreparedMessage } from '../transport/prepared-message.ts'
import type { Cursor } from './route-context.ts'
import type { ConnectionCore } from './core.ts'

export interface DeferredSendsOwner extends ConnectionCore {
  closeSlowPeer (bufferedBytes: number): void
}

interface Held {
  /** What a task has sent, or a broadcast. */
  readonly message: OutgoingFrame | PreparedMessage
  readonly bytes: number
  /** On a topic that the callback has subscribed to. */
  readonly isLive: boolean
}

/**
 * What follows the result of the running callback: messages of the topics that it has subscribed
 * to, so that a snapshot in the result comes first, and what its tasks have sent at once.
 *
 * A callback may await its own task. So what tasks send waits for no callback that awaits.
 */
export class AfterResult {
  readonly topics = new Set<string>()
  readonly followings: Cursor[] = []
  /** Bytes that are held. */
  bytes = 0
  readonly #connection: DeferredSendsOwner
  #held: Held[] = []
  /** Number of broadcasts refused because `maxBufferedBytes` wait already. */
  #refused = 0
  /** What is sent now follows the result: a task sends it, or has sent something before it. */
  #holdsAll = false

  constructor (connection: DeferredSendsOwner) {
    this.#connection = connection
  }

  /** Calls a function that starts a task. */
  startTask<Result> (start: () => Result): Result {
    const held = this.#holdsAll
    this.#holdsAll = true
    // The result of an async callback that awaits nothing is there one microtask later.
    queueMicrotask(() => {
      this.#holdsAll = true
      queueMicrotask(() => this.sendOfTasks())
    })
    try {
      return start()
    } finally {
      this.#holdsAll = held
    }
  }

  /** Returns false when the frames need not wait, or when too many do. */
  holdFrames (frames: OutgoingFrame | OutgoingFrame[]): boolean {
    if (!this.#mayHoldAll()) return false
    for (const frame of [frames].flat()) this.#hold(frame, frame.data.length, false)
    return true
  }

  /** Returns false when the broadcast need not wait. */
  holdBroadcast (message: PreparedMessage, topic: string): boolean {
    const isLive = this.topics.has(topic)
    if (!isLive && !this.#mayHoldAll()) return false
    if (this.#isFull) this.#refused++
    else this.#hold(message, message.frame(undefined).bytes.length, isLive)
    return true
  }

  /** What tasks send does not wait when too much does: the client may read it already. */
  #mayHoldAll (): boolean {
    if (this.#holdsAll && this.#isFull) this.sendOfTasks()
    return this.#holdsAll
  }

  get #isFull (): boolean { return this.bytes >= this.#connection.limits.maxBufferedBytes }

  #hold (message: Held['message'], bytes: number, isLive: boolean): void {
    this.#held.push({ message, bytes, isLive })
    this.bytes += bytes
  }

  /** Sends what is held. Called when the result of the callback has been sent. */
  send (): void {
    for (const following of this.followings) following.start()
    const { bytes } = this
    this.#sendHeld(() => true)
    if (this.#refused === 0) return
    const { limits: { slowPeer }, transport: { queue } } = this.#connection
    if (slowPeer === 'drop') queue.drop(this.#refused)
    else this.#connection.closeSlowPeer(bytes)
  }

  /** Sends what tasks have sent, and does not wait for the result. */
  sendOfTasks (): void {
    this.#holdsAll = false
    this.#sendHeld(({ isLive }) => !isLive)
  }

  #sendHeld (isDue: (held: Held) => boolean): void {
    const { queue } = this.#connection.transport
    const held = this.#held
    this.#held = held.filter((one) => !isDue(one))
    for (const { message, bytes } of held.filter(isDue)) {
      this.bytes -= bytes
      if (message instanceof PreparedMessage) queue.broadcast(message)
      else queue.sendNow(message)
    }
  }
}
