import type { FastifyReply } from 'fastify'
import { writeLog } from '../log.ts'
import { makeSettleable } from './awaited-reply.ts'

/** As in nginx. It is never sent. */
const CLIENT_CLOSED_REQUEST = 499

/**
 * Follows the Fastify reply of an upgrade on a WebSocket route.
 *
 * Fastify ends a request when Node has sent its response. That happens neither for the 101, which
 * is written to the socket directly, nor for a response that comes after the upgrade has ended.
 */
export class WatchedReply {
  readonly #reply: FastifyReply
  #hasBegun = false
  #hasPassedHooks = false
  #hasFinished = false
  /** Set once the upgrade has ended without the 101: the status that onResponse hooks see. */
  #lateStatus: number | undefined
  /** Set if the route's handler has returned before the response was sent. */
  #settle: (() => void) | undefined

  /** Wraps `reply.send`, through which redirects and thrown errors pass too. */
  constructor (reply: FastifyReply, onError: (error: Error) => void) {
    this.#reply = reply
    const { send } = reply
    reply.send = (...args) => {
      this.#hasBegun = true
      if (args[0] instanceof Error) onError(args[0])
      return send.apply(reply, args)
    }
  }

  /** Whether `reply.send` was called. Fastify's `reply.sent` waits for the onSend hooks. */
  get hasBegun (): boolean { return this.#hasBegun }

  /** Notes that the last onSend hook has left the response to Node. */
  passHooks (): void { this.#hasPassedHooks = true }

  /** Makes a reply that is not yet sent settle in `release`, for a wrapper that awaits it. */
  makeSettleable (): void { this.#settle ??= makeSettleable(this.#reply) }

  /** Stops Fastify from sending anything more, and lets the wrappers of the handler continue. */
  release (): void {
    this.#reply.hijack()
    this.#settle?.()
  }

  /** Notes that Node has sent the response, so that Fastify ends the request itself. */
  markFinished (): void { this.#hasFinished = true }

  /** Ends the request, once: Fastify logs its completion, and runs the onResponse hooks. */
  finish (): void {
    if (this.#hasFinished) return
    this.#hasFinished = true
    // One listener is that of `Upgrade`. Fastify adds its own only if it has something to do.
    if (this.#reply.raw.listenerCount('finish') > 1) process.nextTick(emitFinish, this.#reply)
  }

  /**
   * Called when the upgrade has ended without the 101. Hooks that are running may finish. `status`
   * is what the client has received instead, if anything.
   */
  abandon (status: number = CLIENT_CLOSED_REQUEST): void {
    this.#lateStatus = status
    const { raw, sent } = this.#reply
    if (sent || this.#hasPassedHooks) return this.drop()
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
    if (this.#lateStatus === undefined || this.#hasFinished) return
    this.#reply.raw.statusCode = this.#lateStatus
    this.finish()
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
