import { keepOldNames, type DeprecatedRef } from '../deprecated.ts'
import { ignoreRejection } from '../foreign-value.ts'
import { resolveOptions } from '../options/check.ts'
import { ASK_OPTIONS, type AskOptions } from '../options/options.ts'
import type { AskLimits } from '../questions.ts'
import { checkDetail } from './result.ts'

/** Delivers the calls of refs. */
export interface RefTarget {
  /** Asks the client of an address on any node, and resolves with its answer. */
  ask (address: string, question: unknown, limits: AskLimits): Promise<unknown>
  /** Posts an info to the connection of an address on any node. */
  post (address: string, info: unknown): boolean
  /** Ends the connection of an address on any node. */
  close (address: string, code: number, reason: string): boolean
  /** Ends the connection of an address on any node, and resolves with true when it has ended. */
  replace (address: string): Promise<boolean>
}

/**
 * A reference to a connection on any node. Holds only the address, so that a kept ref keeps no
 * connection alive.
 */
export class Ref<in Info = unknown> {
  readonly #target: RefTarget

  /** A string that can be stored. `app.websock.ref(address)` converts it back to a ref. */
  readonly address: string

  constructor (address: string, target: RefTarget) {
    this.address = address
    this.#target = target
  }

  /**
   * Posts an info to that connection. False when it has ended or its mailbox is full, as far as
   * this node knows.
   */
  readonly post = (info: Info): boolean => this.#target.post(this.address, info)

  /**
   * Asks the client of that connection, like its own `ws.ask`. A route that does not catch the
   * rejection answers with 504.
   */
  ask<Answer = unknown> (
    question: object | ((ref: string) => unknown), options: AskOptions = {}
  ): Promise<Answer> {
    const answer = this.#ask(question, options)
    // Only the client decides on it, so it must not end the process when nobody awaits it.
    ignoreRejection(answer)
    return answer as Promise<Answer>
  }

  async #ask (question: unknown, options: AskOptions): Promise<unknown> {
    // An AbortController has its signal in its prototype.
    const given = { ...options, signal: options.signal }
    const limits = resolveOptions(given as AskOptions, ASK_OPTIONS, 'of ask')
    return this.#target.ask(this.address, question, limits)
  }

  /**
   * Ends that connection like its own `ws.close`. `code`: 1000–1003, 1007–1014 or 3000–4999,
   * 1000 by default. `reason`: at most 123 bytes. False when the connection has ended already, or
   * when the request to another node certainly did not leave this one. Throws
   * FST_WEBSOCK_UNSENDABLE.
   */
  close (code = 1000, reason = ''): boolean {
    const checked = checkDetail([code, reason])
    return this.#target.close(this.address, checked.code, checked.reason)
  }

  /**
   * Ends that connection, so that another one of the same client can go on where it stopped. Its
   * waiting messages are handled, as if the client had gone, and the client gets 1008 `replaced`.
   *
   * Resolves with true when its `terminate` has run, also long ago. Resolves with false when that
   * took too long, when `app.close()` has dropped what waited, and when its node is gone or of an
   * older release. Rejects with FST_WEBSOCK_INVALID_ADDRESS in a callback of that connection, which
   * would wait for itself.
   */
  replace (): Promise<boolean> {
    const replaced = this.#target.replace(this.address)
    // When nobody awaits it, it must not end the process.
    ignoreRejection(replaced)
    return replaced
  }

  toJSON (): string {
    return this.address
  }
}

export interface Ref<in Info = unknown> extends DeprecatedRef<Info> {}

keepOldNames(Ref.prototype, 'ref', { send: 'post' })
