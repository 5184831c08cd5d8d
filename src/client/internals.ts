import type { Queued } from './bounded-queue.ts'
import type { ClientErrorCode } from './client-error.ts'
import { environment } from './environment.ts'
import type { Data } from './pacer.ts'
import type { SafeCall } from './safe-call.ts'
import type { ClientOptions, ClientSide } from './types.ts'

export type Options = ClientOptions<ClientSide, string, string>
export type Fields = Readonly<Record<string, unknown>>

/** An outgoing message. */
export interface OutgoingMessage extends Queued {
  /** Encoded by each codec. */
  readonly data: readonly Data[]
  /** The bytes of `data`. Set when the message has to wait. */
  size: number
  /** Called when the message will not be sent. For a request, also when it will not be answered. */
  readonly fail: (code: ClientErrorCode) => void
  /** Called before each sending of a request. Returns false when it is too late for it. */
  readonly begin?: () => boolean
}

/** What `join` needs of a client. It is no method, so that bundles without it stay small. */
export interface Link {
  readonly options: Options
  readonly safeCall: SafeCall
  /** Queues a message, also while the client is open. Returns a function that takes it back. */
  readonly enqueue: (message: object, parts: Partial<OutgoingMessage>, isFirst?: boolean) => () => void
  joiner?: { changed (): void, received (message: Fields): void }
}

export const kLink = Symbol.for('fastify-websock.link')

/**
 * Creates a reference that nobody can guess: a server may keep it as the id of the message, and
 * show it to others. It has 15 digits, which also a server that makes numbers of them gives back.
 */
export function createRef (): string {
  const random = new Uint32Array(2)
  // React Native has no `crypto`.
  const drawn = environment.crypto?.getRandomValues(random) ??
    random.map(() => Math.random() * 2 ** 32)
  return drawn.join('').slice(0, 15)
}
