import type { FastifyBaseLogger } from 'fastify'
import type { OutgoingFrame } from '../../../wire/frame.ts'
import type { ReplyProblem } from '../../../wire/reply.ts'
import { writeLog, type Log, type LogFields } from '../../logging/log.ts'
import { channels } from '../../telemetry/channels.ts'
import type { JoinStats, MeteredRequest, RequestOutcome } from '../../telemetry/request-meter.ts'
import type { ConnectionCore } from '../../connection/core.ts'
import type { Closer } from '../../connection/ending/closer.ts'
import { CallLog, logsDebug, CALL_FAILED } from './call-log.ts'
import {
  applyPresenceLimit, applyTopicLimit, describeFailure, genericProblem, type Failure
} from './problem.ts'
import type { CallHeader } from '../../connection/receiving/decoded.ts'
import type { EncodeError } from '../compiled.ts'

export interface ExchangeOwner extends ConnectionCore {
  readonly getLog: Log
  /** That logger, or its parent until it is needed. */
  readonly existingLog: FastifyBaseLogger
  readonly closer: Closer
  closeIfDue (): boolean
  report (error: unknown, callback: string, procedure?: string): void
  reportAndFail (error: unknown, by: string): void
}

const SUCCESS: RequestOutcome = { statusCode: 200 }

/**
 * The reply to one call. It sends at most one, and records it in the route's `RequestMeter`. The
 * meter counts an exchange without a reply when its connection has closed.
 */
export class Exchange {
  readonly header: CallHeader
  readonly #connection: ExchangeOwner
  readonly #encodeError: EncodeError
  readonly #metered: MeteredRequest
  readonly #callLog: CallLog | undefined
  /** The thrown error behind a 4xx, before `mapError`. No other log entry has it. */
  #original: LogFields | undefined
  #isAnswered = false

  /** `key` is the idempotency key of a call, which identifies it in the log in place of its ref. */
  constructor (
    connection: ExchangeOwner, header: CallHeader, encodeError: EncodeError, key?: string
  ) {
    this.header = header
    this.#connection = connection
    this.#encodeError = encodeError
    const { id, route, telemetry } = connection
    this.#metered = telemetry.requests.started(id, route.server, header)
    const procedure = header.name ?? header.calledPath
    this.#callLog = procedure !== undefined && logsDebug(connection.existingLog)
      ? new CallLog(connection.getLog, procedure, key ?? header.ref?.toString() ?? null)
      : undefined
    // A handler that never returns would leave no entry.
    if (this.#callLog !== undefined) this.#metered.onUnanswered = () => this.logAbort(undefined)
  }

  get isAnswered (): boolean { return this.#isAnswered }

  sendResult (frame: OutgoingFrame): void {
    this.#callLog?.succeeded(this.#delivery)
    this.#send(frame, SUCCESS)
  }

  /** Logs a call that ends without a reply. Does nothing after a reply, or the second time. */
  logAbort (error: unknown): void { this.#callLog?.aborted(error) }

  /** The log field of a reply that comes too late for its connection. */
  get #delivery (): LogFields | undefined {
    return this.#connection.transport.queue.open ? undefined : { unanswered: true }
  }

  /** Runs a procedure with the stores that a tracer has bound to `procedure:run`. */
  trace (run: () => unknown): unknown {
    return channels.procedureRun.runStores(this.#metered.message, run)
  }

  /** Counts a join as active, until `countJoinEnded` or the end of its connection. */
  countJoined (): void { this.#connection.telemetry.requests.joined(this.#metered) }

  countJoinEnded (cause: keyof JoinStats['ended']): void {
    this.#connection.telemetry.requests.joinEnded(this.#metered, cause)
  }

  /** Applies `mapError`, and decides what the client and the log learn. Never throws. */
  describe (error: unknown, bypassesMapError = false): Failure {
    const failure = describeFailure(error, bypassesMapError ? {} : this.#connection.route.handler)
    // An error that bypasses `mapError` has data for the client, which stays out of the log.
    if (failure.errors.length === 0 && !bypassesMapError) this.#original = { err: error }
    return this.header.isJoin ? applyTopicLimit(applyPresenceLimit(failure, error), error) : failure
  }

  /** Logs and counts the errors of a failure that is the server's fault. */
  report ({ errors }: Failure, callback: string): void {
    for (const error of errors) this.#connection.report(error, callback, this.header.name)
  }

  /**
   * Replies with an error, unless there has been a reply. Never throws. `error` is what was thrown,
   * and `mapped` is what `mapError` has made of it.
   */
  sendError (problem: ReplyProblem, error?: unknown, mapped = error): void {
    if (this.#isAnswered) return
    const encoded = this.#encodeFailure(this.#encodeError, problem, mapped)
    if (encoded === undefined) return
    const { statusCode, code } = encoded.problem
    const { name: kind, ref, calledPath, invalid } = this.header
    // The message for a malformed call never quotes its input.
    const mistake = calledPath !== undefined && { reason: invalid?.message }
    const fields = { kind, statusCode, code, ...mistake, ...this.#original }
    if (this.#callLog === undefined) {
      writeLog(this.#connection.getLog, 'debug', { ref, ...fields }, CALL_FAILED)
    } else this.#callLog.failed(encoded.problem, { ...fields, ...this.#delivery })
    this.#send(encoded.frame, { statusCode, code, error })
  }

  /** Notifies the client that a join has failed after its reply. Never throws. */
  sendEnded (encodeEnded: EncodeError, problem: ReplyProblem, error: unknown): void {
    const encoded = this.#encodeFailure(encodeEnded, problem, error)
    if (encoded === undefined) return
    if (this.#original !== undefined) this.#callLog?.joinEnded(encoded.problem, this.#original)
    sendOrClose(this.#connection, encoded.frame)
  }

  /** Returns undefined if it has closed the connection instead. */
  #encodeFailure (
    encode: EncodeError, problem: ReplyProblem, error: unknown
  ): { readonly frame: OutgoingFrame, readonly problem: ReplyProblem } | undefined {
    const { name: procedure, ref } = this.header
    try {
      return { frame: encode(ref, problem, error), problem }
    } catch (cause) {
      if (procedure !== undefined && problem.statusCode !== 500) {
        // Data that violates its schema makes it a 500, so that the client's types stay true.
        this.#connection.report(cause, 'procedure', procedure)
        return this.#encodeFailure(encode, genericProblem(500), undefined)
      }
      // The codec cannot encode even an error, so closing is the only way to notify the client.
      this.#connection.reportAndFail(cause, 'handleIn')
      return undefined
    }
  }

  #send (frame: OutgoingFrame, outcome: RequestOutcome): void {
    if (this.#isAnswered) return
    const { telemetry, transport: { queue } } = this.#connection
    this.#isAnswered = true
    // After a FIN the client can still read, but the timer of its deadline has ended.
    if (this.#connection.isClosing) this.#connection.closeIfDue()
    const { isJoin, procedureKind } = this.header
    if (isJoin || procedureKind === 'stream') sendOrClose(this.#connection, frame)
    else queue.sendResult(frame)
    // A closed queue has discarded the reply, so the call will be counted as unanswered.
    if (queue.open) telemetry.requests.ended(this.#metered, outcome)
  }
}

/**
 * Sends a frame without which a client would wait forever, such as the reply to a join or its end.
 * Where `slowPeer: 'drop'` drops it, the connection closes instead, and the client joins again.
 */
export function sendOrClose (connection: ExchangeOwner, frame: OutgoingFrame): void {
  const { queue } = connection.transport
  const droppedBefore = queue.droppedMessages
  queue.sendResult(frame)
  if (queue.droppedMessages > droppedBefore) connection.closer.closeSlowPeer(queue.bufferedBytes)
}
