import type { OutgoingFrame } from '../../../wire/frame.ts'
import type { ReplyProblem } from '../../../wire/reply.ts'
import { FST_WEBSOCK_NO_REPLY } from '../../errors.ts'
import { ignoreRejection, isThenable } from '../../foreign-value.ts'
import { isError, Stop, type Replied, type ReplyTask } from '../../handler/result.ts'
import { writeLog, type Log } from '../../log.ts'
import type { RequestStartMessage } from '../../telemetry/channels.ts'
import type { RequestOutcome } from '../../telemetry/request-meter.ts'
import type { ConnectionCore } from '../core.ts'
import type { Tasks } from '../tasks.ts'
import { describeFailure, genericProblem, toReplyError } from './problem.ts'
import type { RequestHeader, RunningRequest } from './protocol.ts'
import { Join, type Scope } from './scope.ts'
import type { ScopedMembership } from './scoped-membership.ts'

export interface RequestOwner extends ConnectionCore {
  readonly tasks: Tasks
  readonly getLog: Log
  report (error: unknown, callback: string): void
  reportAndFail (error: unknown, by: string): void
}

const SUCCESS: RequestOutcome = { statusCode: 200 }

/**
 * One request or join, from its guard to its reply. It sends at most one reply. Before that it
 * commits the request's scope if the reply is a result, and rolls it back otherwise.
 */
export class Request implements RunningRequest {
  readonly header: RequestHeader
  readonly #connection: RequestOwner
  readonly #membership: ScopedMembership
  readonly #scope: Scope
  /** Identifies this request to the route's `RequestMeter`. */
  readonly #metered: RequestStartMessage

  constructor (header: RequestHeader, connection: RequestOwner, membership: ScopedMembership) {
    this.header = header
    this.#connection = connection
    this.#membership = membership
    this.#scope = header.isJoin ? new Join(header.ref) : { type: 'request' }
    const { id, route, telemetry } = connection
    this.#metered = telemetry.requests.started(id, route.server, header.kind, header.isJoin)
  }

  /** Call it before the first callback. Throws FST_WEBSOCK_TOO_MANY_JOINS. */
  begin (): void {
    this.#membership.begin(this.#scope)
  }

  reply ({ outcome }: Replied<unknown>): void {
    if ('task' in outcome) this.#startTask(outcome.task)
    else if (isError(outcome.value)) this.fail(outcome.value, 'handleIn')
    else this.#send(this.#succeed(outcome.value), SUCCESS)
  }

  checkOtherResult (value: unknown, callback: string): void {
    const isOwnCallback = callback !== 'guard' && this.header.mismatch === undefined
    // After `ws.close()` the mailbox is dropped, and no reply could be sent.
    if (!isOwnCallback || value instanceof Stop || this.#connection.mailbox.dropped) return
    throw this.#noReply('its callback must return ws.reply(value), ws.replyLater() or ws.stop()')
  }

  reject (isClosing: boolean): void {
    const { mismatch } = this.header
    this.#membership.rollBack(this.#scope)
    if (isClosing) return
    this.#sendError(mismatch === undefined
      ? genericProblem(403)
      : { statusCode: 400, code: 'FST_WEBSOCK_INVALID_MESSAGE', message: mismatch })
  }

  fail (error: unknown, callback: string): void {
    this.#membership.rollBack(this.#scope)
    this.#sendError(this.#report(error, callback), error)
  }

  /** Encodes the result and commits the scope. If it throws, it has done neither. */
  #succeed (value: unknown): OutgoingFrame {
    const { kind, ref, mismatch } = this.header
    if (kind === undefined || mismatch !== undefined) {
      throw this.#noReply('it is invalid, so `handleInvalid` can reply only with an error')
    }
    const join = this.#scope instanceof Join ? this.#scope : undefined
    if (join?.failure !== undefined) throw join.failure
    const joined = join && this.#membership.describe(join)
    const frame = this.#membership.encoder.result(kind, ref, value, joined)
    this.#membership.commit(this.#scope)
    if (join !== undefined) this.#connection.telemetry.requests.joined(this.#metered, join)
    return frame
  }

  /** Logs and counts a server error, and returns the error to send to the client. */
  #report (error: unknown, callback: string): ReplyProblem {
    // An outage or a revocation is not the handler's fault, whatever it has thrown in response.
    const failure = this.#scope instanceof Join ? this.#scope.failure : undefined
    if (failure !== undefined && error === failure) return toReplyError(failure)
    const { problem, errors } = describeFailure(error, this.#connection.route.handler)
    for (const each of errors) this.#connection.report(each, callback)
    return failure === undefined ? problem : toReplyError(failure)
  }

  #sendError (problem: ReplyProblem, cause?: unknown): void {
    try {
      this.#send(this.#encodeError(problem), failureOf(problem, cause))
    } catch (error) {
      // The codec cannot encode even an error, so closing is the only way to notify the client.
      this.#connection.reportAndFail(error, 'handleIn')
    }
  }

  #encodeError (problem: ReplyProblem): OutgoingFrame {
    const { kind, ref } = this.header
    const { statusCode, code } = problem
    const fields = { kind, statusCode, code }
    writeLog(this.#connection.getLog, 'debug', fields, 'a websocket request failed')
    return this.#membership.encoder.error(ref, problem)
  }

  #send (frame: OutgoingFrame, outcome: RequestOutcome): void {
    const { telemetry, transport: { queue } } = this.#connection
    if (this.header.isJoin) this.#membership.sendJoinFrame(frame)
    else queue.sendResult(frame)
    // A closed queue has discarded the reply, so the request will be counted as unanswered.
    if (queue.open) telemetry.requests.ended(this.#metered, outcome)
  }

  // ── ws.replyLater

  /** Throws FST_WEBSOCK_LIMIT_REACHED if `maxTasks` tasks are running. */
  #startTask (task: ReplyTask<unknown>): void {
    if (isThenable(task)) ignoreRejection(task)
    if (typeof task !== 'function') {
      throw this.#noReply('ws.replyLater() accepts a function, such as `() => load()`')
    }
    if (this.header.isJoin) {
      throw this.#noReply('a join cannot use ws.replyLater(): await the work and call ws.reply()')
    }
    this.#connection.tasks.run((signal) => this.#runTask(task, signal))
    this.#membership.detach(this.#scope)
  }

  // The awaits before each `#send` also let `DeferredSends` flush what the task has sent.
  async #runTask (task: ReplyTask<unknown>, signal: AbortSignal): Promise<void> {
    try {
      const value = await task(signal)
      if (isError(value)) throw value
      // The task may have called `ws.append` without awaiting it.
      await this.#membership.appendsSettled
      await this.#awaitSlowClient()
      this.#send(this.#succeed(value), SUCCESS)
    } catch (error) {
      this.#membership.rollBack(this.#scope)
      // Without a reply, a client resends a `retry` request on its next connection.
      if (signal.aborted) return
      const problem = this.#report(error, 'ws.run')
      await this.#awaitSlowClient()
      this.#send(this.#encodeError(problem), failureOf(problem, error))
    }
  }

  /** Applies the backpressure that the mailbox applies to the results of callbacks. */
  async #awaitSlowClient (): Promise<void> {
    const { queue } = this.#connection.transport
    while (queue.overHighWaterMark) await queue.drained()
  }

  #noReply (reason: string): Error {
    return new FST_WEBSOCK_NO_REPLY(this.header.kind ?? '(unknown kind)', reason)
  }
}

function failureOf ({ statusCode, code }: ReplyProblem, error: unknown): RequestOutcome {
  return { statusCode, code, error }
}
