// Handlers for public chat channels.
import { confirm, fail, checkRateLimit } from './responses.ts'
import { MAX_CHANNELS } from './payloads.ts'
import type { Handlers, Session } from './session.ts'
import { subscribeAll } from './subscribe-all.ts'
import { topics } from './topics.ts'

/** A page recognizes its own message by such a `ref`. Any other is private to its game. */
const PAGE_REF = /^page:[\d-]{1,64}$/

export const channels: Handlers<'channels/subscribe' | 'channels/unsubscribe' | 'channels/send'> = {
  async 'channels/subscribe' (request, session, ws) {
    const { payload: { channel } } = request
    const isDone = channel === undefined || isSubscribed(session, channel)
    if (isDone) return confirm(request, session, ws)
    const error = `Could not subscribe to "${channel ?? ''}"`
    if (!isChannel(channel) || session.channels.size >= MAX_CHANNELS) {
      return fail(error, request, session, ws)
    }
    const rejection = checkRateLimit(session.limits.subscribe, request, session, ws)
    if (rejection !== undefined) return rejection
    if (!await subscribeAll(ws, [topics.channel(channel)])) {
      ws.unsubscribe(topics.channel(channel))
      return fail(error, request, session, ws)
    }
    session.channels.add(channel)
    session.network.touch(session)
    return confirm(request, session, ws)
  },

  'channels/unsubscribe' (request, session, ws) {
    const { payload: { channel } } = request
    if (!isSubscribed(session, channel)) return confirm(request, session, ws)
    const rejection = checkRateLimit(session.limits.unsubscribe, request, session, ws)
    if (rejection !== undefined) return rejection
    ws.unsubscribe(topics.channel(channel))
    session.channels.delete(channel)
    session.network.touch(session)
    return confirm(request, session, ws)
  },

  'channels/send' (request, session, ws) {
    const { payload: { channel, name = '', message = '' } } = request
    if (!isSubscribed(session, channel)) return confirm(request, session, ws)
    const rejection = checkRateLimit(session.limits.send, request, session, ws)
    if (rejection !== undefined) return rejection
    const game = session.game.short_name
    const payload = { channel, game, name: withoutTags(name), message: withoutTags(message) }
    ws.publish(topics.channel(channel), { event: 'channels/broadcast', payload, notTo: game })
    const hadMarkup = payload.message !== message
    const { ref } = request
    const id = typeof ref === 'string' && PAGE_REF.test(ref) ? { id: ref } : {}
    ws.publish(topics.pages, { event: 'talk', ...payload, ...id, at: Date.now(), hadMarkup })
    return confirm(request, session, ws)
  }
}

export function isChannel (name: string | null): name is string {
  return name !== null && /^[a-zA-Z_-]{3,15}$/.test(name) && name.toLowerCase() !== 'all'
}

function isSubscribed (session: Session, channel: string | null | undefined): channel is string {
  return typeof channel === 'string' && session.channels.has(channel)
}

/** Removes MXP tags (markup for MUD clients), which a player's client might execute. */
function withoutTags (text: string): string {
  // No tag can follow the last `>`. Skipping that part avoids quadratic backtracking, which would
  // take a minute for a frame full of `<`.
  const end = text.lastIndexOf('>') + 1
  return text.slice(0, end).replace(/<[^>]*>/g, '') + text.slice(end)
}
