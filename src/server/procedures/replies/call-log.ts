import type { FastifyBaseLogger } from 'fastify'
import type { ReplyProblem, RequestRef } from '../../../wire/reply.ts'
import { writeLog, type Log, type LogFields } from '../../logging/log.ts'

/** The message for every error reply. */
export const CALL_FAILED = 'a websocket request failed'

/** An input can have thousands of invalid items. */
const MAX_INVALID_FIELDS = 10

/**
 * Writes the one `debug` entry of a call, for the first outcome that it is given. It exists only
 * while that level is enabled, so other levels pay for neither the object nor the clock.
 */
export class CallLog {
  readonly #log: Log
  readonly #procedure: string
  readonly #ref: RequestRef
  readonly #startedAt = performance.now()
  #hasOutcome = false

  constructor (log: Log, procedure: string, ref: RequestRef) {
    this.#log = log
    this.#procedure = procedure
    this.#ref = ref
  }

  succeeded (fields?: LogFields): void {
    this.#writeOutcome({ statusCode: 200, ...fields }, 'a websocket call succeeded')
  }

  failed ({ statusCode, code, issues }: ReplyProblem, fields?: LogFields): void {
    // Only the paths, because the message of a validator can quote the input.
    const invalidFields = issues?.slice(0, MAX_INVALID_FIELDS)
      .map(({ path }) => ['input', ...path].join('/'))
    const all = { statusCode, code, ...invalidFields && { invalidFields }, ...fields }
    this.#writeOutcome(all, CALL_FAILED)
  }

  /** The call has ended without a reply, because its connection is closing. */
  aborted (err: unknown): void {
    this.#writeOutcome({ unanswered: true, err }, 'a websocket call was aborted')
  }

  /** `call.end(error)` has ended a join, whose result already has its entry. */
  joinEnded ({ statusCode, code }: ReplyProblem, fields: LogFields): void {
    this.#write({ statusCode, code, ...fields }, 'a join was ended with an error')
  }

  #writeOutcome (fields: LogFields, message: string): void {
    if (this.#hasOutcome) return
    this.#hasOutcome = true
    this.#write(fields, message)
  }

  #write (fields: LogFields, message: string): void {
    const durationMs = Math.round((performance.now() - this.#startedAt) * 10) / 10
    const call = { procedure: this.#procedure, ref: this.#ref }
    writeLog(this.#log, 'debug', { ...call, ...fields, durationMs }, message)
  }
}

/** Never throws. Fastify accepts loggers without pino's `isLevelEnabled`. */
export function logsDebug (log: FastifyBaseLogger): boolean {
  try {
    const { level } = log
    if (level === 'info') return false
    if (level === 'debug' || level === 'trace') return true
    const pino = log as { isLevelEnabled?: (name: string) => boolean }
    return pino.isLevelEnabled?.('debug') === true
  } catch {
    return false
  }
}
