import type { Codecs } from './codecs.ts'
import type { Reconnector } from './reconnector.ts'
import type { SafeCall } from './safe-call.ts'
import type { SendQueue } from './send-queue.ts'
import type { UntypedOptions } from './types.ts'

/** A received message whose fields the client reads. */
export type Fields = Readonly<Record<string, unknown>>

/**
 * The key of the function that returns the internals of a client. It is a registered symbol, so
 * that `join` also works when a bundle contains both the CommonJS and the ES module build.
 */
export const kInternals = Symbol.for('fastify-websock.client')

/**
 * What `join` needs from a client. `join` is a separate function rather than a method, so that
 * bundlers can leave it out, and so that existing mocks of `Client` still compile.
 */
export interface ClientInternals {
  readonly options: UntypedOptions
  readonly codecs: Codecs
  readonly queue: SendQueue
  readonly safeCall: SafeCall
  readonly connection: Reconnector
  /** The joins that have not ended, oldest first. */
  readonly joins: Set<JoinHooks>
}

/** What a client calls on each of its joins. */
export interface JoinHooks {
  /** Called with each received message. */
  receive (message: Fields): void
  /** Called when a connection or an attempt has ended, and when the client is closed. */
  disconnected (): void
}

/**
 * True for a reply or a revocation, including that of a join that has been left. A route with
 * `joins` strips these fields from its other messages.
 */
export function isJoinControl ({ $reply, $ended }: Fields): boolean {
  return ($ended ?? $reply) !== undefined
}

/** True for the `$topic` of a kept topic that a join follows: it has a copy number after a dot. */
export function isKeptTopic (topic: unknown): boolean {
  return typeof topic === 'string' && topic.includes('.')
}
