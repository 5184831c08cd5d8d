import type { Replied, ReplyTask } from './result.ts'

/** The value may be left out where the reply schema allows null. */
type ReplyValue<Reply> = Reply | (null extends Reply ? void : never)

/** What `ws` has in addition in the callback of a join: a kind in `schema.websocket.joins`. */
export interface JoinContext<Reply, State> {
  /**
   * Creates the result that replies to the request, and optionally replaces the state. It has no
   * effect unless the callback returns it. The value is serialized with the request's schema in
   * `replies` or `joins`, and can be left out if that schema allows null.
   *
   * To fail the request, throw an error with a 4xx `statusCode`. Passing the error here does the
   * same, and also lets you replace the state.
   *
   * @example
   * async buy ({ item }, _state, ws) {
   *   const order = await shop.buy(item)
   *   if (order === undefined) throw new SoldOut()
   *   return ws.reply(order)
   * }
   */
  readonly reply: (reply: ReplyValue<Reply> | Error, state?: State) => Replied<State>
}

/** What `ws` has in addition in the callback of a request: a kind in `schema.websocket.replies`. */
export interface ReplyContext<Reply, State> extends JoinContext<Reply, State> {
  /**
   * Creates the result that replies with whatever a background task returns or throws. The
   * connection handles other messages meanwhile, so their replies can overtake this one. The task
   * counts towards `maxTasks`, and `state` takes effect immediately.
   *
   * Do not subscribe in the task. Its failure undoes only the subscriptions that it made before its
   * first `await`, and the failure of another request can undo the later ones.
   *
   * @example
   * report: ({ month }, _state, ws) => ws.replyLater((signal) => db.report(month, { signal }))
   */
  readonly replyLater: (task: ReplyTask<ReplyValue<Reply>>, state?: State) => Replied<State>
}

/** The field that the library adds to a request before it calls the callback. */
export interface RequestFields {
  /**
   * The request's correlation id, if the client sent one. It stays the same when the client
   * retries, so `[user, ref]` works as an idempotency key, provided that the client never reuses a
   * ref, not even after a restart. The refs of `fastify-websock/client` are random.
   */
  readonly ref?: string
}

/** The fields that the library adds to a join before it calls the callback. */
export interface JoinRequestFields extends RequestFields {
  /** The client's position in the room's history, for `ws.follow`. Empty on the first join. */
  readonly since: string
}
