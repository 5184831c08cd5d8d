import type { PresenceEntry } from '../../handler/events.ts'
import type { WireEntry } from './messages.ts'

/**
 * A meta with more values than this is stored as JSON, and parsed for each reader. Parsed values
 * can take 20 times the size of their JSON (`[{},{},…]`), which no limit on JSON would bound.
 */
const MAX_PARSED_VALUES = 8

/** A presence entry as a replica stores it. Immutable: a new meta makes a new `StoredEntry`. */
export class StoredEntry {
  /** The size of the entry as JSON, which is what the limits count. */
  readonly bytes: number
  /** The whole entry, or else its key and address with the meta as a JSON string. */
  readonly #entry: PresenceEntry
  readonly #isPacked: boolean

  constructor (wireEntry: WireEntry) {
    const [, key, address, meta] = wireEntry
    this.bytes = Buffer.byteLength(JSON.stringify(wireEntry))
    this.#isPacked = countValues(meta) > MAX_PARSED_VALUES
    this.#entry = Object.freeze({ key, meta: this.#isPacked ? pack(meta) : meta, address })
  }

  get key (): string { return this.#entry.key }
  get address (): string { return this.#entry.address }

  /** Returns the entry as the application sees it. */
  read (): PresenceEntry {
    if (!this.#isPacked) return this.#entry
    const { key, meta, address } = this.#entry
    return Object.freeze({ key, meta: JSON.parse(meta as string) as unknown, address })
  }
}

/** Builds the id of an entry within its topic. Unambiguous, because an address has no spaces. */
export function idOf (key: string, address: string): string {
  return `${address} ${key}`
}

function countValues (json: unknown): number {
  if (typeof json !== 'object' || json === null) return 1
  let count = 1
  for (const value of Object.values(json)) count += countValues(value)
  return count
}

/** JSON.stringify returns a tree of string fragments. Decoding it again yields one flat string. */
function pack (meta: unknown): string {
  return Buffer.from(JSON.stringify(meta)).toString()
}
