import { topic, typed, type KeptTopic, type Websock } from '../../../src/index.ts'
import type { Teardown } from '../server.ts'
import { turns } from '../until.ts'
import { procedure, start, type Peer, type RouteSpec } from './server.ts'

export const lines = (id: string): KeptTopic<any> =>
  topic(`lines ${id}`, { keep: { messages: 100, ms: 60_000 } })

export interface RoomsSpec extends RouteSpec {
  /** Called by `open` after it has subscribed, like a permission check. */
  readonly check?: (id: string, call: any) => unknown
  /** Called for each join when the presence of its room changes. */
  readonly onPresence?: (diff: unknown, call: any) => unknown
  /** The schema of the messages of `open`. */
  readonly message?: object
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
    },
    handlePresence: (diff: unknown) => spec.onPresence?.(diff, call)
  })
  const open = procedure.join({
    input: typed(),
    message: spec.message ?? typed(),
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

/** Like `peer.rest`, but resolves with the frames themselves. */
export async function takeRest (peer: Peer): Promise<any[]> {
  await turns()
  peer.call('state', 'barrier')
  const frames: unknown[] = []
  for (let next = await peer.next(); next.$reply !== 'barrier'; next = await peer.next()) {
    frames.push(next)
  }
  return frames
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

/** What one `open` holds. It subscribes for broadcasts, for its listener, and for `endJoins`. */
export const ONE_ROOM = [3, 1, 1]

export const REVOKED = {
  statusCode: 403,
  code: 'FST_WEBSOCK_UNSUBSCRIBED',
  message: 'The server has ended this subscription'
}
