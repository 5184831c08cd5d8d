import { hash, randomInt } from 'node:crypto'
import { FST_WEBSOCK_NO_ANSWER, FST_WEBSOCK_UNSENDABLE } from './errors.ts'
import { clearUnrefTimer, type EventLoop } from './scheduling/event-loop.ts'

/** Returns the answer, or throws the reason why there is none. */
export type Outcome = () => unknown

/** The conditions that cancel a pending question. */
export interface AskLimits {
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
}

const PREFIX_DIGITS = 8
const RANDOM_DIGITS = 7
const REF = /^\d{15}$/
const SMALLEST_REF = 1e14

/**
 * The pending questions (requests from the server to a client, made with `ask`), by their `ref`
 * (correlation id). Each one settles: with its answer, on timeout, on abort, or through `end`.
 *
 * A ref has 15 digits, so that no encoding escapes it and it fits protocols with numeric ids. The
 * first 8 are fixed per connection, so that a late answer is recognized without remembering expired
 * refs. The rest are random.
 */
export class Questions {
  readonly #loop: EventLoop
  readonly #pending = new Map<string, (outcome: Outcome) => void>()

  constructor (loop: EventLoop) {
    this.#loop = loop
  }

  get size (): number { return this.#pending.size }

  createRef (prefix: string): string {
    let ref: string
    do {
      ref = prefix + String(randomInt(10 ** RANDOM_DIGITS)).padStart(RANDOM_DIGITS, '0')
    } while (this.#pending.has(ref))
    return ref
  }

  /**
   * Registers a question, and resolves with its outcome. The promise never rejects, so it need not
   * be awaited. `hint` adds a likely cause to the timeout error. Throws if the signal is already
   * aborted.
   */
  wait (ref: string, { timeoutMs, signal }: AskLimits, hint = () => ''): Promise<Outcome> {
    signal?.throwIfAborted()
    if (this.#pending.has(ref)) throw new FST_WEBSOCK_NO_ANSWER('another question has its ref')
    const { clock } = this.#loop
    return new Promise((resolve) => {
      const settle = (outcome: Outcome): void => {
        this.#pending.delete(ref)
        clearUnrefTimer(clock, timer)
        signal?.removeEventListener('abort', abort)
        resolve(outcome)
      }
      const abort = (): void => settle(() => { throw signal?.reason })
      const endTurn = (): void => this.fail(ref, `${timeoutMs} ms have passed${hint()}`)
      // After the timeout, allow one more turn to read an answer that arrived in time.
      const timer = clock.setTimeout(() => this.#loop.atEndOfTurn({ endTurn }), timeoutMs)
      timer.unref()
      signal?.addEventListener('abort', abort)
      this.#pending.set(ref, settle)
    })
  }

  settle (ref: string, outcome: Outcome): void { this.#pending.get(ref)?.(outcome) }
  fail (ref: string, why: string): void {
    this.settle(ref, () => { throw new FST_WEBSOCK_NO_ANSWER(why) })
  }

  /** Settles all pending questions with the same outcome. */
  end (outcome: Outcome): void {
    for (const settle of this.#pending.values()) settle(outcome)
  }
}

/**
 * Returns the digits with which all refs of one connection start. Every node must compute the same
 * prefix, including nodes of other releases.
 */
export function prefixOf (address: string): string {
  const number = hash('sha256', address, 'buffer').readUIntBE(0, 6)
  const smallest = 10 ** (PREFIX_DIGITS - 1)
  return String(smallest + number % (9 * smallest))
}

export function isRefOf (address: string, ref: unknown): ref is string {
  return typeof ref === 'string' && REF.test(ref) && ref.startsWith(prefixOf(address))
}

/** Finds the ref in an answer: in the property `ref`, in another one, or among its items. */
export function findRef (answer: unknown, prefix: string): string | undefined {
  // Bytes hold no ref, and listing them would be slow.
  if (typeof answer !== 'object' || answer === null || ArrayBuffer.isView(answer)) return undefined
  const { ref } = answer as { readonly ref?: unknown }
  if (isRefWithPrefix(ref, prefix)) return String(ref)
  const values: readonly unknown[] = Array.isArray(answer) ? answer : Object.values(answer)
  const found = values.find((value) => isRefWithPrefix(value, prefix))
  return found === undefined ? undefined : String(found)
}

/** Whether a message has this ref, as a string or a number, in its property `ref`. */
export function hasRefField (message: unknown, ref: string): boolean {
  const value = (message as { readonly ref?: unknown } | null | undefined)?.ref
  // String() throws for an object whose `toString` is data from the client.
  return typeof value !== 'object' && String(value) === ref
}

function isRefWithPrefix (value: unknown, prefix: string): boolean {
  // Converting every number of a large array to a string would be slow, too.
  if (typeof value === 'object' || (typeof value === 'number' && value < SMALLEST_REF)) return false
  const text = String(value)
  return text.startsWith(prefix) && REF.test(text)
}

/** Adds the ref to a question as the property `ref`, or passes it to a question function. */
export function putRef (question: unknown, ref: string): unknown {
  if (typeof question === 'function') return (question as (ref: string) => unknown)(ref)
  if (typeof question === 'object' && question !== null && !Array.isArray(question)) {
    return { ...question, ref }
  }
  throw new FST_WEBSOCK_UNSENDABLE('a question is an object, which gets the field `ref`, or a ' +
    'function that returns the message with the ref in its place: (ref) => [2, ref, …]')
}
