import type { WireJoin } from '../wire/join.ts'
import { ReplyError } from '../wire/reply.ts'
import { ClientError } from './client-error.ts'
import { startTimer } from './environment.ts'
import { createRef, kLink, type Link } from './internals.ts'
import { drawWaitMs } from './backoff.ts'
import type {
  Client, ClientContract, ClientState, Incoming, Joins, JoinOptions, JoinRequest, Subscription
} from './types.ts'

interface Entry {
  readonly message: object
  readonly options: JoinOptions<unknown, unknown>
  position: string
  failures: number
  /** Of the attempt that the server of this connection has been sent. */
  ref?: string | undefined
  /** Set between the reply and the end of the connection. */
  topics?: readonly string[] | undefined
  /** Takes back an attempt that waits. */
  cancel?: () => void
}

const MAX_WEIGHT = 64

/**
 * Joins by a request of `joins`, now and on each later connection, until `leave` or `onError`.
 * Throws what the codec throws.
 */
export function join<
  C extends ClientContract, F extends string, const M extends JoinRequest<C, F>
> (
  client: Client<C, F>,
  message: M,
  options: NoInfer<JoinOptions<Incoming<C>, Joins<C>[M[F & keyof M] & keyof Joins<C>]>>
): Subscription {
  const link = (client as unknown as { [kLink]: () => Link })[kLink]()
  const joiner = (link.joiner ??= new Joiner(link, client.getSnapshot)) as Joiner
  return joiner.add({ ...message as object }, options as Entry['options'])
}

/** The joins of one client. */
class Joiner {
  readonly #link: Link
  readonly #getState: () => ClientState
  readonly #entries = new Set<Entry>()
  /** For the pace of the queue a join counts as so many messages. */
  #weight = 1
  /** Counts changes of the state. */
  #epoch = 0

  constructor (link: Link, getState: () => ClientState) {
    this.#link = link
    this.#getState = getState
  }

  add (message: object, options: Entry['options']): Subscription {
    const entry: Entry = { message, options, position: options.since ?? '', failures: 0 }
    this.#attempt(entry)
    this.#entries.add(entry)
    if (this.#getState().status === 'closed') void Promise.resolve().then(() => this.changed())
    return { leave: () => this.#leave(entry), get position () { return entry.position } }
  }

  /** Called when requests with `retry` are in the queue again, and before it is flushed. */
  changed (): void {
    const state = this.#getState()
    const isOpen = state.status === 'open'
    if (!isOpen) this.#epoch++
    // At the same pace the next connection would end in the same way.
    if (state.status === 'waiting' && state.reason === 'rate limit') {
      this.#weight = Math.min(this.#weight * 2, MAX_WEIGHT)
    }
    for (const entry of [...this.#entries].reverse()) {
      entry.cancel?.()
      if (!isOpen) entry.ref = entry.topics = undefined
      else if (!entry.ref) this.#attempt(entry, true)
      if (state.status === 'closed' && this.#entries.delete(entry)) {
        this.#link.safeCall(() => entry.options.onError?.(new ClientError('closed', false)))
      }
    }
  }

  received (message: WireJoin & Readonly<Record<string, unknown>>): void {
    const { safeCall, options: { position = 'position' } } = this.#link
    const { $topic, $reply, $ended = $reply, error } = message
    for (const entry of this.#entries) {
      const { onJoin, onMessage } = entry.options
      if ($topic && entry.topics?.includes($topic)) {
        // The message of a plain topic may have a field of that name, too.
        if ($topic.includes('.')) entry.position = message[position] as string | undefined ?? ''
        safeCall(() => onMessage?.(message))
      } else if ($ended && $ended === entry.ref) {
        if (error) return this.#fail(entry, new ReplyError(error))
        entry.topics = message.topics
        entry.position = message.position ?? ''
        entry.failures = 0
        safeCall(() => onJoin?.({ recovered: !!message.recovered, result: message.result }))
      }
    }
  }

  #attempt (entry: Entry, isFirst?: boolean): void {
    const ref = createRef()
    entry.cancel = this.#link.enqueue({ ...entry.message, ref, since: entry.position }, {
      weight: this.#weight,
      begin: () => !!(entry.ref = ref),
      fail: () => this.#retry(entry)
    }, isFirst)
  }

  #retry (entry: Entry): void {
    const waitMs = drawWaitMs(++entry.failures, 0, this.#link.options)
    const timer = startTimer(() => this.#attempt(entry), waitMs)
    entry.cancel = () => clearTimeout(timer)
  }

  #fail (entry: Entry, error: ReplyError): void {
    const { safeCall, options } = this.#link
    const { onError = () => { throw error } } = entry.options
    const mayPass = error.statusCode >= 500 || error.statusCode === 429
    entry.ref = entry.topics = undefined
    if (mayPass) this.#retry(entry)
    else this.#entries.delete(entry)
    safeCall(() => (mayPass ? options.onError : onError)?.(error))
  }

  #leave (entry: Entry): void {
    entry.cancel?.()
    if (!this.#entries.delete(entry) || !entry.ref) return
    const epoch = this.#epoch
    const send = (): void => {
      this.#link.enqueue({ $leave: entry.ref }, {
        weight: this.#weight,
        begin: () => epoch === this.#epoch,
        fail: () => { if (epoch === this.#epoch) send() }
      })
    }
    send()
  }
}
