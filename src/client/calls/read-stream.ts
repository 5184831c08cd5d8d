import type { WireAck } from '../../wire/procedure.ts'
import type { StreamOptions, StreamReference } from './api-types.ts'
import { requireTarget, sendCall, type Target } from './call.ts'
import { DEFAULT_WINDOW } from '../defaults.ts'
import type { Fields, Receiver } from '../internals.ts'
import { addKeys, removeKeys } from './receiver-index.ts'
import { createRef } from '../ref.ts'
import { abortReason } from '../sending/requests.ts'

/**
 * While the server waits for a slow loop, the loop reports its progress this often. It could take
 * longer than `stallTimeoutMs` to consume half of the window.
 */
const PROGRESS_INTERVAL_MS = 1000
/** On a slow link, the server may be waiting although the rest of the window has not arrived. */
const MAX_SILENCE_MS = 10_000
/**
 * A connection reports its downloads this often, if this much has arrived. Behind a proxy, the
 * server's socket shows progress too rarely for a short `stallTimeoutMs`.
 */
const DOWNLOAD_INTERVAL_MS = 500
const DOWNLOAD_BYTES = 16_384
/** A stream whose messages arrive within this time is no download, and has probably ended. */
const MIN_DOWNLOAD_MS = 250

/**
 * Calls a stream when the loop starts. Leaving the loop cancels it. If the connection is lost, the
 * loop throws a `ClientError` after the messages that have arrived: a stream is never run again.
 *
 * If the handler throws, the loop throws a `ReplyError` after the earlier messages. The generator's
 * return value is not sent. A slow loop slows down only its own stream.
 *
 * @example
 * for await (const token of readStream(api.assistant.summarize, { boardId })) append(token)
 */
export function readStream<Input, Message> (
  procedure: StreamReference<Input, Message>, input: NoInfer<Input>, options: StreamOptions = {}
): AsyncIterableIterator<Message> {
  const reader = new StreamReader(requireTarget(procedure, 'readStream'), options)
  const messages = reader.read(input) as AsyncGenerator<Message, undefined>
  const finish = messages.return.bind(messages)
  // A generator would queue `return` behind a pending `next`, which may wait for a long time.
  messages.return = (value) => {
    reader.cancel()
    return finish(value)
  }
  return messages
}

/** One call of a stream. It buffers the messages, and acknowledges those that the loop has read. */
class StreamReader implements Receiver {
  /** No other receiver shares its ref. */
  readonly order = 0
  readonly #target: Target
  readonly #options: StreamOptions
  readonly #window: number
  readonly #ref = createRef()
  /** Aborted when the loop wants no more messages. */
  readonly #cancelled = new AbortController()
  readonly #buffer: unknown[] = []
  #consumed = 0
  #acknowledged = 0
  #acknowledgedAt = performance.now()
  #firstMessageAt = 0
  /** Set when the call has settled. It has an `error` if the call has failed. */
  #outcome: { error?: unknown } | undefined
  /** Resumes the loop while it waits for a message. */
  #wake: (() => void) | undefined

  constructor (target: Target, options: StreamOptions) {
    const { window = DEFAULT_WINDOW } = options
    if (!Number.isSafeInteger(window) || window < 1) {
      throw new TypeError(`window must be a positive integer, got ${window}`)
    }
    this.#target = target
    this.#options = options
    this.#window = window
  }

  async * read (input: unknown): AsyncGenerator<unknown, undefined> {
    const { signal } = this.#options
    if (signal?.aborted) throw abortReason(signal)
    signal?.addEventListener('abort', this.cancel)
    this.#start(input)
    try {
      while (!this.#cancelled.signal.aborted) {
        if (this.#buffer.length > 0) {
          yield this.#buffer.shift()
          this.#countConsumed()
        } else if (this.#outcome) {
          if ('error' in this.#outcome) throw this.#outcome.error
          return
        } else {
          await new Promise<void>((resolve) => { this.#wake = resolve })
        }
      }
      if (signal?.aborted) throw abortReason(signal)
    } finally {
      signal?.removeEventListener('abort', this.cancel)
      this.cancel()
    }
  }

  readonly cancel = (): void => this.#cancelled.abort()

  receive (message: Fields): void {
    if (message['$to'] !== this.#ref) return
    const isFirst = this.#consumed === 0 && this.#buffer.length === 0
    if (isFirst) this.#firstMessageAt = performance.now()
    this.#buffer.push(message['$message'])
    this.#wake?.()
  }

  /** Does nothing, because a disconnect rejects the call. */
  disconnected (): void {}

  #start (input: unknown): void {
    const { client } = this.#target
    const { timeoutMs = Infinity } = this.#options
    const options = { signal: this.#cancelled.signal, timeoutMs }
    const fields = { kind: 'stream', ref: this.#ref, window: this.#window } as const
    const settle = (outcome: { error?: unknown }): void => {
      this.#outcome = outcome
      client.receivers.delete(this)
      removeKeys(client, this, [this.#ref])
      this.#wake?.()
    }

    client.receivers.add(this)
    addKeys(client, this, [this.#ref])
    sendCall(this.#target, input, options, fields)
      .then(() => settle({}), (error: unknown) => settle({ error }))
  }

  #countConsumed (): void {
    this.#consumed++
    if (this.#outcome || !this.#isAckDue()) return
    const { codecs, connection } = this.#target.client
    const ack: WireAck = { $ack: this.#ref, count: this.#consumed }
    this.#acknowledged = this.#consumed
    this.#acknowledgedAt = performance.now()
    connection.ackedAt = performance.now()
    connection.newBytes = 0
    // A valid ack does not count towards the rate limit, so it bypasses the send queue.
    if (connection.openSocket) connection.send(codecs.select(codecs.encode(ack)))
  }

  #isAckDue (): boolean {
    const unacknowledged = this.#consumed - this.#acknowledged
    if (unacknowledged >= this.#window / 2) return true
    const { connection } = this.#target.client
    const isDownloadDue = connection.newBytes >= DOWNLOAD_BYTES &&
      performance.now() - connection.ackedAt >= DOWNLOAD_INTERVAL_MS &&
      performance.now() - this.#firstMessageAt >= MIN_DOWNLOAD_MS
    if (isDownloadDue) return true
    const isServerWaiting = unacknowledged + this.#buffer.length >= this.#window
    const intervalMs = isServerWaiting ? PROGRESS_INTERVAL_MS : MAX_SILENCE_MS
    return performance.now() - this.#acknowledgedAt >= intervalMs
  }
}
