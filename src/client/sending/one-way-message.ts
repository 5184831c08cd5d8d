import type { ClientErrorCode, ClientErrorOptions } from '../client-error.ts'
import type { Encodings } from '../codecs.ts'
import type { LostReason } from '../types.ts'
import type { LossReporter } from './loss-reporter.ts'
import type { OutgoingMessage } from './outgoing-message.ts'

/** A message of `client.send`. */
export class OneWayMessage implements OutgoingMessage {
  readonly encodings: Encodings
  size = 0
  readonly #original: unknown
  readonly #losses: LossReporter

  constructor (encodings: Encodings, original: unknown, losses: LossReporter) {
    this.encodings = encodings
    // Only a callback needs the original, which would otherwise stay in memory beside its encoding.
    this.#original = losses.hasCallbacks ? original : undefined
    this.#losses = losses
  }

  comeBack (): boolean {
    return true
  }

  fail (code: ClientErrorCode, options?: ClientErrorOptions): void {
    // The result of `send` has reported a refusal.
    if (code !== 'refused') this.#losses.drop(this.#original, code, options)
  }

  lose (reason: LostReason): void {
    this.#losses.lose(this.#original, reason)
  }
}
