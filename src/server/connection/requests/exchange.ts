import type { OutgoingFrame } from '../../../wire/frame.ts'
import type { ReplyProblem } from '../../../wire/reply.ts'
import { writeLog, type Log } from '../../log.ts'
import type { RequestStartMessage } from '../../telemetry/channels.ts'
import type { RequestOutcome } from '../../telemetry/request-meter.ts'
import type { ConnectionCore } from '../core.ts'
import { describeFailure, type Failure } from './problem.ts'
import type { ErrorEncoder, RequestHeader } from './protocol.ts'

export interface ExchangeOwner extends ConnectionCore {
  readonly getLog: Log
  closeSlowPeer (bufferedBytes: number): void
  report (error: unknown, callback: string): void
  reportAndFail (error: unknown, by: string): void
}

const SUCCESS: RequestOutcome = { statusCode: 200 }

/**
 * The reply to one request, join or call. It sends at most one, and records it in the route's
 * `RequestMeter`. The meter counts an exchange without a reply when its connection has closed.
 */
export class Exchange {
  readonly header: RequestHeader
  readonly #connection: ExchangeOwner
  readonly #encoder: ErrorEncoder
  /** Identifies this exchange to the meter. */
  readonly #metered: RequestStartMessage
  #isAnswered = false

  constructor (connection: ExchangeOwner, header: RequestHeader, encoder: ErrorEncoder) {
    this.header = header
    this.#connection = connection
    this.#encoder = encoder
    const { id, route, telemetry } = connection
    this.#metered = telemetry.requests.started(id, route.server, header.kind, header.isJoin)
  }

  get isAnswered (): boolean { return this.#isAnswered }

  sendResult (frame: OutgoingFrame): void { this.#send(frame, SUCCESS) }

  /** Counts a join as active, until `RequestMeter.joinEnded` is called with the same object. */
  countJoined (join: object): void {
    this.#connection.telemetry.requests.joined(this.#metered, join)
  }

  /** Applies `mapError`, and decides what the client and the log learn. Never throws. */
  describe (error: unknown): Failure {
    return describeFailure(error, this.#connection.route.handler)
  }

  /** Logs and counts the errors of a failure that is the server's fault. */
  report ({ errors }: Failure, callback: string): void {
    for (const error of errors) this.#connection.report(error, callback)
  }

  /** Replies with an error, unless there has been a reply. Never throws. */
  sendError (problem: ReplyProblem, error?: unknown): void {
    if (this.#isAnswered) return
    const { kind, ref } = this.header
    const { statusCode, code } = problem
    const fields = { kind, statusCode, code }
    writeLog(this.#connection.getLog, 'debug', fields, 'a websocket request failed')
    try {
      this.#send(this.#encoder.error(ref, problem), { statusCode, code, error })
    } catch (cause) {
      // The codec cannot encode even an error, so closing is the only way to notify the client.
      this.#connection.reportAndFail(cause, 'handleIn')
    }
  }

  /** Applies to a late reply the backpressure that the mailbox applies to results. */
  async awaitSocket (): Promise<void> {
    const { queue } = this.#connection.transport
    while (queue.overHighWaterMark) await queue.drained()
  }

  #send (frame: OutgoingFrame, outcome: RequestOutcome): void {
    const { telemetry, transport: { queue } } = this.#connection
    this.#isAnswered = true
    if (this.header.isJoin) sendOrClose(this.#connection, frame)
    else queue.sendResult(frame)
    // A closed queue has discarded the reply, so the request will be counted as unanswered.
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
  if (queue.droppedMessages > droppedBefore) connection.closeSlowPeer(queue.bufferedBytes)
}
