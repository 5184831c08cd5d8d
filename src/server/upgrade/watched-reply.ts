import type { Duplex } from 'node:stream'
import type { FastifyReply } from 'fastify'
import type { CleanupTimeout } from '../scheduling/event-loop.ts'
import { writeLog } from '../logging/log.ts'
import { makeSettleable, markSent, type Settler } from './awaited-reply.ts'

/** How an upgrade has ended without the 101. */
export interface Abandonment {
  /** The status that onResponse hooks see. */
  readonly status: number
  /** Starts the time limit for a response that is still in its hooks or its error handler. */
  readonly startTimeout: (task: () => void) => CleanupTimeout
}

/**
 * Follows the Fastify reply of an upgrade on a WebSocket route.
 *
 * Fastify ends a request when Node has sent its response. That happens neither for the 101, which
 * is written to the socket directly, nor for a response that comes after the upgrade has ended.
 *
 * The handler ends with `release`, at the 101. The request ends with `finish`, after `init`: the
 * onResponse hooks run, and then the reply settles.
 */
export class WatchedReply {
  readonly #reply: FastifyReply
  readonly #settler: Settler
  #onRelease: (() => void) | undefined
  #hasBegun = false
  #hasPassedHooks = false
  #hasReturnedNothing = false
  #isReleased = false
  #hasFinished = false
  #abandonment: Abandonment | undefined
  #timeout: CleanupTimeout | undefined

  /** Wraps `reply.send`, through which redirects and thrown errors pass too. */
  constructor (reply: FastifyReply, onError: (error: Error) => void) {
    this.#reply = reply
    this.#settler = makeSettleable(reply)
    const { send } = reply
    reply.send = (...args) => {
      this.#hasBegun = true
      this.#limitLateResponse()
      if (args[0] instanceof Error) onError(args[0])
      return send.apply(reply, args)
    }
  }

  /** Whether `reply.send` was called. Fastify's `reply.sent` waits for the onSend hooks. */
  get hasBegun (): boolean { return this.#hasBegun }

  /** Notes that the last onSend hook has left the response to Node. */
  passHooks (): void { this.#hasPassedHooks = true }

  /** Takes the result of an async wrapper of the handler, and returns what Fastify should send. */
  filterResult (result: unknown): unknown {
    this.#hasReturnedNothing = result === undefined
    if (this.#isUnanswered && this.#abandonment !== undefined) this.drop()
    return this.#isReleased ? undefined : result
  }

  /**
   * Sends the response that may become the 101, and returns the result of the handler. A wrapper
   * that awaits it must not wait for `init`, which may need the pooled client that it holds.
   */
  sendFromHandler (): unknown {
    // A plugin may have replaced `send` with an async function, whose error fails the upgrade.
    const result = this.#reply.send()
    if (this.#isReleased) return result
    return Promise.race([result, new Promise<void>((resolve) => { this.#onRelease = resolve })])
  }

  /** Stops Fastify from sending anything more, and lets whatever awaits the handler continue. */
  release (): void {
    if (this.#isReleased) return
    this.#isReleased = true
    this.#timeout?.stop()
    markSent(this.#reply)
    this.#onRelease?.()
  }

  /** Notes that the response has emitted 'finish', so that Fastify ends the request itself. */
  markFinished (): void {
    this.#hasFinished = true
    this.release()
    // Fastify's `reply.then` would wait until the client closes its socket.
    this.#settler.settle?.()
  }

  /** For a `websocket: true` route, whose reply settles as with @fastify/websocket alone. */
  settleAtClose (socket: Duplex): void {
    const { settle } = this.#settler
    if (settle !== undefined) socket.once('close', settle)
  }

  /** Ends the request, once: Fastify logs its completion, and runs the onResponse hooks. */
  finish (): void {
    if (this.#hasFinished) return
    this.#hasFinished = true
    // One listener is that of `Upgrade`. Fastify adds its own only if it has something to do, or if
    // something awaits the reply.
    if (this.#reply.raw.listenerCount('finish') > 1) process.nextTick(emitFinish, this.#reply)
  }

  /** Called when the upgrade has ended without the 101. Hooks that are running may finish. */
  abandon (abandonment: Abandonment): void {
    this.#abandonment = abandonment
    const { raw, sent } = this.#reply
    if (sent || this.#hasPassedHooks || this.#isUnanswered) return this.drop()
    this.#limitLateResponse()
    // Fastify skips the onSend hooks after they have failed repeatedly, and a hook can use `raw`.
    for (const name of ['end', 'destroy'] as const) {
      const original = raw[name]
      raw[name] = (...args: unknown[]) => {
        Reflect.apply(original, raw, args)
        this.drop()
        return raw
      }
    }
  }

  /** Ends a reply that nobody can receive. */
  drop (payload?: unknown): void {
    if (payload !== undefined) discard(payload)
    this.release()
    // A second response after the 101 must not end the request while `init` runs.
    if (this.#abandonment === undefined || this.#hasFinished) return
    this.#reply.raw.statusCode = this.#abandonment.status
    this.finish()
  }

  /** Fastify sends no empty response once the socket is destroyed, even before its 'close'. */
  get #isUnanswered (): boolean { return this.#hasReturnedNothing && !this.#hasBegun }

  /**
   * A response may never reach the last onSend hook: a hook can hang, and Fastify sends nothing
   * for an async error handler that returns nothing after a disconnect.
   *
   * The steps before the response have no limit. One that waits for a pool would get its client
   * after the onResponse hook that should return it.
   */
  #limitLateResponse (): void {
    if (this.#abandonment === undefined || !this.#hasBegun || this.#isReleased) return
    this.#timeout ??= this.#abandonment.startTimeout(() => this.drop())
    this.#timeout.unref()
  }
}

function emitFinish (reply: FastifyReply): void {
  try {
    reply.raw.emit('finish')
  } catch (err) {
    // Fastify catches the errors of hooks, but not those of its logger or of other listeners.
    writeLog(() => reply.log, 'error', { err }, 'a listener of an upgrade response failed')
  }
}

/** Closes a stream that will not be read. An error that it emits later must not end the process. */
function discard (payload: unknown): void {
  const body = payload instanceof Response ? payload.body : payload
  if (body instanceof ReadableStream) body.cancel().catch(ignore)
  else if (isNodeStream(body)) body.on('error', ignore).destroy?.()
}

function isNodeStream (value: unknown): value is NodeJS.ReadableStream & { destroy?: () => void } {
  return typeof (value as Partial<NodeJS.ReadableStream> | null | undefined)?.pipe === 'function'
}

function ignore (): void {}
