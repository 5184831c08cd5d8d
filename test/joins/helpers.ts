import { topic, type KeptTopic, type Websock } from '../../src/index.ts'
import type { ServerOptions, Teardown } from '../helpers/server.ts'
import { start, type Callback, type Peer, type RouteSpec } from '../requests/helpers.ts'

export const lines = (id: string): KeptTopic<any> =>
  topic(`lines ${id}`, { keep: { messages: 100, ms: 60_000 } })

export interface RoomsSpec extends RouteSpec {
  /** Called by `open` after it has subscribed, like a permission check. */
  readonly check?: (id: string, ws: any) => unknown
}

/**
 * Starts a route with rooms. The join `open` holds a room's plain topic, presence and history;
 * the join `watch` holds only the plain topic. An info `{ revoke }` unsubscribes from a topic.
 */
export function startRooms (t: Teardown, spec: RoomsSpec = {}, options: ServerOptions = {}) {
  const open: Callback = async ({ id, since }, _state, ws) => {
    ws.subscribe(id)
    ws.track(id, 'ann')
    await ws.follow(lines(id), since, { last: 3 })
    await spec.check?.(id, ws)
    return ws.reply(`title ${id}`)
  }
  const watch: Callback = ({ id }, _state, ws) => {
    ws.subscribe(id)
    return ws.reply()
  }
  const handleInfo: Callback = (info, _state, ws) =>
    info.revoke === undefined ? ws.push(info) : ws.unsubscribe(info.revoke)
  return start(t, {
    ...spec, joins: { open, watch, ...spec.joins }, handler: { handleInfo, ...spec.handler }
  }, options)
}

/** Joins a room, and resolves with the reply. */
export function open (peer: Peer, id: string, ref: unknown = id, since = ''): Promise<any> {
  return peer.ask({ event: 'open', id, ref, since })
}

/** Returns the texts that a client would pass to the join with this reply. */
export function textsFor ({ topics }: { topics: string[] }, messages: any[]): string[] {
  return messages.filter(({ $topic }) => topics.includes($topic)).map(({ text }) => text)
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

const append = ({ text, ref }: any, ws: any): Promise<string> =>
  ws.append(lines('a'), { text }, { id: [ref] })

/** Requests that append to room `a`, in each way that must not acknowledge early. */
export const APPENDERS: Readonly<Record<string, Callback>> = {
  async awaiting (message, _state, ws) {
    await append(message, ws)
    return ws.reply()
  },
  async catching (message, _state, ws) {
    await append(message, ws).catch(() => {})
    return ws.reply()
  },
  hasty (message, _state, ws) {
    void append(message, ws)
    return ws.reply()
  },
  later: (message, _state, ws) => ws.replyLater(async () => { await append(message, ws) }),
  hastyLater: (message, _state, ws) => ws.replyLater(async () => {
    await Promise.resolve()
    void append(message, ws)
  })
}
