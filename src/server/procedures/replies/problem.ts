import { STATUS_CODES } from 'node:http'
import type { ReplyProblem } from '../../../wire/reply.ts'
import {
  FST_WEBSOCK_ASYNC, FST_WEBSOCK_TOO_MANY_JOINS, FST_WEBSOCK_UNTRACKABLE
} from '../../errors.ts'
import { ignoreRejection, isThenable } from '../../foreign-value.ts'
import type { AnyHandler } from '../../handler/handler.ts'
import { isInvalidTopicName } from '../../handler/topic.ts'

/**
 * The codes of errors that describe the call's handling rather than the application's domain.
 * They bypass `mapError`, where a catch-all would hide a bug or stop a client from retrying.
 */
const UNMAPPED_CODES: ReadonlySet<unknown> = new Set([
  'FST_WEBSOCK_HISTORY_UNAVAILABLE',
  'FST_WEBSOCK_INVALID_CALL',
  'FST_WEBSOCK_INVALID_RESULT',
  'FST_WEBSOCK_INVALID_STEP',
  'FST_WEBSOCK_INVALID_WRITE',
  'FST_WEBSOCK_MISSING_TABLE',
  'FST_WEBSOCK_TOO_MANY_CALLS',
  'FST_WEBSOCK_TOO_MANY_JOINS',
  'FST_WEBSOCK_UNSENDABLE',
  'FST_WEBSOCK_UNSUBSCRIBED'
])

/** The reply to FST_WEBSOCK_UNCONFIRMED, whose own message names a topic and nodes. */
const UNCONFIRMED: ReplyProblem = {
  ...genericProblem(503),
  message: 'The change may not have reached every server: try again'
}

type ErrorMapper = Pick<AnyHandler, 'mapError'>

/** The outcome of a failed call. */
export interface Failure {
  /** What the client is sent. */
  readonly problem: ReplyProblem
  /** The error after `mapError`. */
  readonly mapped: unknown
  /** What to log as the failure of a callback. Empty if the client is at fault (4xx). */
  readonly errors: readonly unknown[]
}

/** Decides what the client and the log learn about a thrown value. Never throws. */
export function describeFailure (error: unknown, handler: ErrorMapper): Failure {
  const errors = [error]
  let mapped: unknown
  try {
    mapped = applyMapError(error, handler)
  } catch (thrown) {
    // As in Fastify's error handlers, throwing is another way to replace the error. It may also be
    // a bug in `mapError`, so it is logged in addition to the original.
    mapped = thrown
    if (thrown !== error) errors.push(thrown)
  }
  const problem = isUnconfirmed(mapped) ? UNCONFIRMED : toReplyError(mapped)
  return { problem, mapped, errors: problem.statusCode >= 500 ? errors : [] }
}

/**
 * Turns the 500 of a join that exceeds `maxPresenceBytes` into 409, which is not retried. Any other
 * status is the choice of `mapError`.
 *
 * The limit of the whole node stays a 5xx, because it is not this client's fault.
 */
export function applyPresenceLimit (failure: Failure, error: unknown): Failure {
  if (!(error instanceof FST_WEBSOCK_UNTRACKABLE)) return failure
  const { maxPresenceBytes: max } = error as { maxPresenceBytes?: number }
  if (max === undefined || failure.problem.statusCode !== 500) return failure
  const mapped = new FST_WEBSOCK_TOO_MANY_JOINS(max, 'bytes of presence (`maxPresenceBytes`)')
  return { problem: toReplyError(mapped), mapped, errors: [] }
}

/**
 * Turns the 500 of a join whose topic has an invalid name into 400, because every rejoin would
 * build the same name. It is still logged, so that the input's schema gets its limit.
 */
export function applyTopicLimit (failure: Failure, error: unknown): Failure {
  if (!isInvalidTopicName(error) || failure.problem.statusCode !== 500) return failure
  return { ...failure, problem: { statusCode: 400, code: error.code, message: error.message } }
}

function isUnconfirmed (error: unknown): boolean {
  const { code, statusCode } = readFields(error)
  return code === 'FST_WEBSOCK_UNCONFIRMED' && statusCode === UNCONFIRMED.statusCode
}

function applyMapError (error: unknown, handler: ErrorMapper): unknown {
  if (handler.mapError === undefined || UNMAPPED_CODES.has(readFields(error).code)) return error
  const mapped = handler.mapError(error)
  if (!isThenable(mapped)) return mapped ?? error
  ignoreRejection(mapped)
  throw new FST_WEBSOCK_ASYNC('`mapError`')
}

/** A 4xx error shows its code and message, a 5xx error only its status, and the rest is a 500. */
export function toReplyError (error: unknown): ReplyProblem {
  const { statusCode, code, message } = readFields(error)
  if (!isErrorStatus(statusCode)) return genericProblem(500)
  const generic = genericProblem(statusCode)
  if (statusCode >= 500) return generic
  return {
    statusCode,
    code: typeof code === 'string' ? code : generic.code,
    message: typeof message === 'string' && message !== '' ? message : generic.message
  }
}

/** Returns a problem with the standard name of its status: `FORBIDDEN` and `Forbidden` for 403. */
export function genericProblem (statusCode: number): ReplyProblem {
  const fallback = statusCode < 500 ? 'Bad Request' : 'Internal Server Error'
  const message = STATUS_CODES[statusCode] ?? fallback
  return { statusCode, code: message.toUpperCase().replace(/\W+/g, '_'), message }
}

function isErrorStatus (status: unknown): status is number {
  return typeof status === 'number' && Number.isInteger(status) && status >= 400 && status <= 599
}

type Fields = Partial<Record<keyof ReplyProblem, unknown>>

/** Anything can be thrown, including null and objects whose getters throw. Those have no fields. */
function readFields (error: unknown): Fields {
  try {
    const { statusCode, code, message } = error as Fields
    return { statusCode, code, message }
  } catch {
    return {}
  }
}
