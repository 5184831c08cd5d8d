/** Why a request failed, with the fields of Fastify's error responses. */
export interface ReplyProblem {
  /** An HTTP status code from 400 to 599. */
  readonly statusCode: number
  /** The error's `code`, or the name of the status, such as `NOT_FOUND`. */
  readonly code: string
  /** The error's message. For a 5xx error it is only the name of the status. */
  readonly message: string
}

/** The `ref` of a request, which its reply repeats. Null when the request has none. */
export type RequestRef = string | number | null

/**
 * A reply as it is sent: `{ $reply, result }` or `{ $reply, error }`.
 *
 * It has no `ref` field, because `{ ref, error }` is an ordinary response in hand-written
 * protocols, and clients older than 0.5.0 would resolve the request with it.
 */
export interface WireReply {
  readonly $reply: RequestRef
  readonly result?: unknown
  readonly error?: ReplyProblem
}

const REPLY_ERROR = Symbol.for('fastify-websock.ReplyError')

/**
 * The server replied to a request or a join with an error. The connection is still open.
 *
 * @example
 * try {
 *   await client.request({ event: 'buy', item })
 * } catch (error) {
 *   if (error instanceof ReplyError && error.statusCode === 409) showSoldOut()
 *   else throw error
 * }
 */
export class ReplyError extends Error implements ReplyProblem {
  /** Always `'ReplyError'`. */
  override readonly name = 'ReplyError'
  /** The HTTP status code of the error, such as 400, 403 or 500. */
  declare readonly statusCode: number
  /** The `code` of the error that the handler threw, such as `SOLD_OUT`. */
  declare readonly code: string

  constructor (problem: ReplyProblem) {
    super(problem.message)
    this.code = problem.code
    this.statusCode = problem.statusCode
    Object.defineProperty(this, REPLY_ERROR, {})
  }

  /** Makes `instanceof` work across copies of this class: the ESM client bundles its own. */
  static override [Symbol.hasInstance] (value: unknown): boolean {
    return this === ReplyError ? REPLY_ERROR in Object(value) : super[Symbol.hasInstance](value)
  }
}
