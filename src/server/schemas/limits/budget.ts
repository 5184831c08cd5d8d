import { isPlainObject } from '../../foreign-value.ts'
import { compactMerged, integerKeyBytes, mayTake, TOO_MANY_INTEGER_KEYS } from './copies.ts'
import { sizeOf } from './size.ts'

/*
 * What the validation of one value from a client may cost. Every limit counts, and none measures
 * time, so a message gets the same verdict on every machine. Each grows with the message, so an app
 * that raises `maxMessageBytes` needs no other option.
 */

/** No reply lists more, so a validation can stop when it has found them. */
export const MAX_ISSUES = 50

/** A read takes one field or item out of the message, or tries one schema on it. */
const MIN_READS = 100_000
/** The densest valid message, an array of digits, needs one read for two bytes. */
const READS_PER_BYTE = 1
/** A pattern scans a string each time that it is read. */
const CHARACTERS_PER_READ = 64

/** An async schema starts all items before the first can fail, and each takes kilobytes. */
const MIN_PENDING = 40_000
const BYTES_PER_PENDING = 25

const TOO_COMPLEX = 'needs too many attempts to match its schema: ' +
  'send less nesting, or give the members of the recursive union a discriminator'
const TOO_MANY_PENDING = 'has too many values for an async schema: send them in several messages'

/** The budget of one validation. */
export class Budget {
  /** Why the message is invalid, once it has exceeded a limit. It is the text of an issue. */
  refusal: string | undefined
  readonly #message: unknown
  #knownSize: number | undefined
  #reads = 0
  #pending = 0
  #copiedBytes = 0
  #merged: Set<object> | undefined

  constructor (message: unknown) { this.#message = message }

  /** Most messages stay below the minimums, and are never measured. */
  get #size (): number { return (this.#knownSize ??= sizeOf(this.#message)) }

  /** Counts the reads of a schema that can read a part twice. */
  spendReads (count: number): void {
    this.#reads += count
    if (this.#reads > MIN_READS && this.#reads > MIN_READS + READS_PER_BYTE * this.#size) {
      this.refusal ??= TOO_COMPLEX
    }
  }

  /** Counts fields and items whose validation has returned a promise, and the issues they hold. */
  spendPending (count = 1): void {
    this.#pending += count
    if (this.#pending > MIN_PENDING && this.#pending > this.#size / BYTES_PER_PENDING) {
      this.refusal ??= TOO_MANY_PENDING
    }
  }

  /** Counts a value that a side of an intersection parses, because the merge may copy it again. */
  spendCopy (value: unknown): void {
    if (!isPlainObject(value)) return
    this.#copiedBytes += integerKeyBytes(value)
    if (!mayTake(this.#copiedBytes, () => this.#size)) this.refusal ??= TOO_MANY_INTEGER_KEYS
  }

  /**
   * Counts and compacts the result of an intersection.
   *
   * @param isNested True inside another, which may merge all of it again.
   */
  spendMerge (output: unknown, isNested: boolean): void {
    if (!isNested && this.#copiedBytes === 0) return
    this.spendReads(compactMerged(output, this.#merged ??= new Set()))
  }
}

/** The reads that it costs to check one value, without those inside it. */
export function readsFor (value: unknown): number {
  return typeof value === 'string' ? 1 + value.length / CHARACTERS_PER_READ : 1
}
