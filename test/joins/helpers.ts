import { topic, typed, type KeptTopic, type Websock } from '../../src/index.ts'
import type { Teardown } from '../helpers/server.ts'
import { procedure, start, type Peer, type RouteSpec } from '../procedures/server.ts'

export const lines = (id: string): KeptTopic<any> =>
  topic(`lines ${id}`, { keep: { messages: 100, ms: 60_000 } })

export interface RoomsSpec extends RouteSpec {
  /** Called by `open` after it has subscribed, like a permission check. */
  readonly check?: (id: string, call: any) => unknown
  readonly procedures?: object
}

/**
 * Starts a route with rooms. The join `open` holds a room's plain topic, presence and history;
 * the join `watch` holds only the plain topic. An info `{ revoke }` unsubscribes from a topic.
 */
export function startRooms (t: Teardown, spec: RoomsSpec = {}) {
  const listenerOf = (call: any): object => ({
    handleInfo (info: any) {
      if (info.revoke === undefined) call.send(info)
      else call.ws.unsubscribe(info.revoke)
    }
  })
  const open = procedure.join({
    input: typed(),
    message: typed(),
    async handler (id, call) {
      await call.subscribe(id, listenerOf(call))
      call.track(id, 'ann')
      await call.follow(lines(id), { last: 3 })
      await spec.check?.(id, call)
      return `title ${id}`
    }
  })
  const watch = procedure.join({
    input: typed(), message: typed(), handler: (id, call) => call.subscribe(id, listenerOf(call))
  })
  return start(t, { open, watch, ...spec.procedures }, spec)
}

/** Joins a room, and resolves with the reply. */
export function open (peer: Peer, id: string, ref: unknown = id, since = ''): Promise<any> {
  peer.send({ $call: 'open', kind: 'join', ref, input: id, since })
  return peer.next()
}

/** Returns the texts that a client would pass to the join with this reply. */
export function textsFor ({ topics }: { topics: string[] }, frames: any[]): string[] {
  return frames.filter(({ $topic }) => topics.includes($topic)).map(({ $message }) => $message.text)
}

/** Returns the numbers of subscriptions, followers and presence entries on the node. */
export function countHeld (websock: Websock): number[] {
  const { subscriptions, kept, presence } = websock.stats()
  return [subscriptions, kept.followers, presence.here]
}

export const REVOKED = {
  statusCode: 403,
  code: 'FST_WEBSOCK_UNSUBSCRIBED',
  message: 'The server has ended this subscription'
}
