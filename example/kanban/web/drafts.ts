import type { Connection } from './connection.ts'
import { CancelledTooLate } from './ui/errors.tsx'

/** What a user has entered in a form, and the server has not confirmed. */
export interface Draft<Value = unknown> {
  readonly value: Value
  /** What the page shows of the draft while its form is closed. */
  readonly title: string
  readonly text: string
  /** The idempotency key. It changes with the value, so the same value is saved only once. */
  readonly ref: string
  /** Set while the draft is being sent. */
  readonly sending?: AbortController | undefined
  /** Why the last attempt to send it has failed. */
  readonly error?: Error | undefined
}

/** Calls the procedure that saves a draft, with these options. */
export type Save = (options: { ref: string, signal: AbortSignal }) => Promise<unknown>

interface State {
  readonly drafts: ReadonlyMap<string, Draft>
  /** The forms on the screen, by the keys of their drafts. */
  readonly forms: ReadonlyMap<string, { onSaved: () => void }>
}

/**
 * The drafts of one login. A form can disappear at any time, with its card, its board or its
 * dialog. Its draft stays here until the server has saved it or the user has discarded it.
 */
export class Drafts {
  readonly #client: Connection['client']
  readonly #listeners = new Set<() => void>()
  #state: State = { drafts: new Map(), forms: new Map() }

  constructor (client: Connection['client']) {
    this.#client = client
  }

  readonly getSnapshot = (): State => this.#state

  readonly subscribe = (listener: () => void): (() => void) => {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Records that a form shows this draft, until the returned function is called. */
  attachForm (key: string, onSaved: () => void): () => void {
    this.#update({ forms: withEntry(this.#state.forms, key, { onSaved }) })
    return () => this.#update({ forms: withEntry(this.#state.forms, key, undefined) })
  }

  set (key: string, draft: Draft | undefined): void {
    this.#update({ drafts: withEntry(this.#state.drafts, key, draft) })
  }

  /** Removes the draft once it is saved, or else stores the error in it. */
  async send (key: string, draft: Draft, save: Save): Promise<void> {
    const sending = new AbortController()
    this.set(key, { ...draft, sending, error: undefined })
    // An aborted call does not report `sent`, but it cannot have been sent without a connection.
    let wasOnline = false
    const unsubscribe = this.#client.subscribe(({ status }) => { wasOnline ||= status === 'open' })
    try {
      await save({ ref: draft.ref, signal: sending.signal })
      this.set(key, undefined)
      this.#state.forms.get(key)?.onSaved()
    } catch (error) {
      if (!sending.signal.aborted) {
        this.set(key, { ...draft, error: error as Error })
      } else if (wasOnline) {
        this.set(key, { ...draft, error: new CancelledTooLate() })
      } else {
        this.set(key, undefined)
      }
    } finally {
      unsubscribe()
    }
  }

  /** Cancels the draft's call, if it has one. A draft that may have been saved stays, to say so. */
  discard (key: string): void {
    const sending = this.#state.drafts.get(key)?.sending
    if (sending) {
      sending.abort()
    } else {
      this.set(key, undefined)
    }
  }

  /** Whether leaving now would lose any text. */
  hasText (): boolean {
    return [...this.#state.drafts.values()].some(({ text }) => text !== '')
  }

  #update (change: Partial<State>): void {
    this.#state = { ...this.#state, ...change }
    for (const listener of this.#listeners) {
      listener()
    }
  }
}

/** Returns a copy of the map with this entry, or without the key if the value is undefined. */
function withEntry<Value> (
  map: ReadonlyMap<string, Value>, key: string, value: Value | undefined
): Map<string, Value> {
  const copy = new Map(map)
  if (value === undefined) {
    copy.delete(key)
  } else {
    copy.set(key, value)
  }
  return copy
}
