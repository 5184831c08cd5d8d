import { FST_WEBSOCK_TOO_MANY_CALLS } from '../errors.ts'

/** Applies `maxMailboxBytes` to the inputs of a connection's calls that wait for a slot. */
export class WaitingInputs {
  readonly #maxBytes: number
  readonly #bytesByCall = new Map<object, number>()
  #bytes = 0

  constructor (maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  /** Throws if the input does not fit. That of the only waiting call always does. */
  add (call: object, bytes: number): void {
    if (this.#bytesByCall.size > 0 && this.#bytes + bytes > this.#maxBytes) {
      throw new FST_WEBSOCK_TOO_MANY_CALLS(
        `${this.#maxBytes} bytes of input in calls that wait (\`maxMailboxBytes\`)`
      )
    }
    this.#bytesByCall.set(call, bytes)
    this.#bytes += bytes
  }

  delete (call: object): void {
    this.#bytes -= this.#bytesByCall.get(call) ?? 0
    this.#bytesByCall.delete(call)
  }
}
