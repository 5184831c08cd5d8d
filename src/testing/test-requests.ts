import { randomUUID } from 'node:crypto'
import type { WireJoin } from '../wire/join.ts'
import { ReplyError, type RequestRef } from '../wire/reply.ts'
import { waitFor, type WaitContext } from './inbox.ts'
import { JoinState, TestSubscription, type TestJoinOptions } from './test-subscription.ts'

export interface RequestContext extends WaitContext {
  readonly send: (message: object) => void
  /** Waits until the handler is idle. Only `drive` can know that. */
  readonly settle: (() => Promise<void>) | undefined
}

interface Pending {
  readonly ref: RequestRef
  readonly join: JoinState | undefined
  reply: WireJoin | undefined
}

/**
 * The client's side of requests and joins on one test connection. Unlike the real client it never
 * retries or rejoins, so that a test sees each reply of the server.
 */
export class TestRequests {
  readonly #context: RequestContext
  /** Oldest first. A test may use one ref twice, to check deduplication. */
  readonly #pending = new Set<Pending>()
  /** By ref, as a string: the server does not tell `7` from `'7'`. */
  readonly #joins = new Map<string, JoinState>()

  constructor (context: RequestContext) {
    this.#context = context
  }

  /** Resolves with the result, or rejects with a ReplyError. */
  async request (message: object): Promise<unknown> {
    const { result } = await this.#exchange(withRef(message), undefined)
    return result
  }

  /** Resolves with the subscription, or rejects with a ReplyError. */
  async join<In, F extends string, Result> (
    message: object, options: TestJoinOptions
  ): Promise<TestSubscription<In, F, Result>> {
    const request = withRef({ since: options.since ?? '', ...message })
    const leave = (): void => {
      this.#joins.delete(String(request.ref))
      this.#context.send({ $leave: request.ref })
    }
    const join = new JoinState({ ...this.#context, leave }, options)
    return new TestSubscription(join, await this.#exchange(request, join))
  }

  /** Consumes the reply to a pending request, or a revocation. False for any other message. */
  takeControl (message: unknown): boolean {
    const fields = fieldsOf(message)
    const pending = [...this.#pending].find(({ ref }) => ref === fields.$reply)
    if (pending !== undefined) {
      this.#settle(pending, fields)
      return true
    }
    if (fields.$ended === undefined || fields.error === undefined) return false
    this.#joins.get(String(fields.$ended))?.end(fields.error)
    return this.#joins.delete(String(fields.$ended))
  }

  /** Delivers a broadcast to the joins of its topic. False if there is none. */
  deliverToJoins (message: unknown): boolean {
    const { $topic } = fieldsOf(message)
    if ($topic === undefined) return false
    const joins = [...this.#joins.values()].filter(({ topics }) => topics.includes($topic))
    for (const join of joins) join.deliver(message as WireJoin)
    return joins.length > 0
  }

  async #exchange (request: { ref: RequestRef }, join: JoinState | undefined): Promise<WireJoin> {
    const pending: Pending = { ref: request.ref, join, reply: undefined }
    // Added first: over the in-memory stream of `drive`, the reply can arrive during `send`.
    this.#pending.add(pending)
    try {
      this.#context.send(request)
      const problem = `no reply to the request with the ref ${String(request.ref)}`
      await waitFor(this.#context, problem, () => pending.reply !== undefined)
    } finally {
      this.#pending.delete(pending)
    }
    await this.#context.settle?.()
    const reply = pending.reply as WireJoin
    if (reply.error !== undefined) throw new ReplyError(reply.error)
    return reply
  }

  /** Starts a join synchronously, because its first messages can be in the same chunk. */
  #settle (pending: Pending, reply: WireJoin): void {
    const { join, ref } = pending
    this.#pending.delete(pending)
    pending.reply = reply
    if (join === undefined) return
    // The server has replaced an earlier join with this ref, even if the new one failed.
    this.#joins.get(String(ref))?.end()
    this.#joins.delete(String(ref))
    if (reply.error !== undefined) return
    join.start(reply)
    this.#joins.set(String(ref), join)
  }
}

/** Generated refs are unique across connections, because handlers use them as idempotency keys. */
function withRef (message: object): { ref: RequestRef } {
  const ref = (message as { ref?: RequestRef }).ref ?? ''
  return { ...message, ref: ref === '' ? randomUUID() : ref }
}

function fieldsOf (message: unknown): WireJoin {
  return typeof message === 'object' && message !== null ? message : {}
}
