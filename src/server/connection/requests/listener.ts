import type { RequestRef } from '../../../wire/reply.ts'
import type { AnyContext } from '../../handler/context.ts'
import { ConnectionContext } from '../context.ts'
import type { ConnectionItem } from '../dispatch.ts'
import type { RequestHeader } from './protocol.ts'
import { Request } from './request.ts'
import type { ScopedMembership } from './scoped-membership.ts'

// The parser calls these only on routes with `replies` or `joins`, whose connections always have a
// `ScopedMembership`.

/** Starts the request that a mailbox item contains. Throws FST_WEBSOCK_TOO_MANY_JOINS. */
export function beginRequest (ws: AnyContext, item: ConnectionItem, header: RequestHeader): void {
  const connection = ConnectionContext.connectionOf(ws)
  const request = new Request(header, connection, connection.membership as ScopedMembership)
  // Set first, so that an error of `begin` becomes the request's reply.
  item.request = request
  request.begin()
}

/** Ends the join with this ref, if there is one. */
export function leaveJoin (ws: AnyContext, ref: RequestRef): void {
  const membership = ConnectionContext.connectionOf(ws).membership as ScopedMembership
  membership.leave(ref)
}
