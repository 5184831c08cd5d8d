import { ActiveJoin } from './active-join.ts'
import type { ClientContract, Incoming, JoinRequest, JoinResult } from '../contract.ts'
import { kInternals, type ClientInternals } from '../internals.ts'
import type { Client, JoinOptions, Subscription } from '../types.ts'

/**
 * Joins a room by sending a request whose kind is in the route's `joins`. The client joins again
 * after each reconnect, and the server replays missed messages, until you call `leave` or the
 * subscription ends with `onError`.
 *
 * Throws when the codec cannot encode the request.
 *
 * @example
 * const room = join(client, { event: 'open', id: 'lobby' }, {
 *   onJoin ({ recovered }) {
 *     if (!recovered) clearMessages()
 *   },
 *   onMessage: (message) => showMessage(message),
 *   onError: (error) => showError(error)
 * })
 * // When the user leaves the room:
 * room.leave()
 */
export function join<
  C extends ClientContract, F extends string, const M extends JoinRequest<C, F>,
  R extends string = 'ref'
> (
  client: Client<C, F, R>,
  request: M,
  options: NoInfer<JoinOptions<Incoming<C>, JoinResult<C, F, M>>> = {}
): Subscription {
  const internals = (client as { [kInternals]?: () => ClientInternals })[kInternals]?.()
  if (!internals) throw new TypeError('join needs a client from connect()')

  const untyped = options as JoinOptions<unknown, unknown>
  const active = new ActiveJoin(internals, request as object, untyped)
  return {
    leave: () => active.leave(),
    get position () { return active.position }
  }
}
