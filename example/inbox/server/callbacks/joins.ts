import type { Websock } from 'fastify-websock'
import { canRead, CONVERSATIONS, readConversation } from '../conversations.ts'
import type { Callbacks } from '../schema.ts'
import { activityOf, HISTORY_LENGTH, historyOf, listViewers } from '../topics.ts'

// The client repeats each join after a reconnect. Whatever a join subscribes to ends when the
// client leaves it.

/** Lists the conversations that this user may read. The reply schema removes their other fields. */
export const list: Callbacks['list'] = (_message, { account }, ws) => {
  return ws.reply(CONVERSATIONS.filter(({ id }) => canRead(id, account)))
}

/** Follows the newest entry of a conversation, for its row in the list. */
export const preview: Callbacks['preview'] = async ({ id, since }, { account }, ws) => {
  const { question } = readConversation(id, account)
  await ws.follow(historyOf(id), since, { last: 1 })
  return ws.reply({ question })
}

/** Builds the join that opens a conversation, with its history, viewers and typing indicators. */
export function buildOpen (websock: Websock): Callbacks['open'] {
  return async ({ id, since }, { account }, ws) => {
    const { question } = readConversation(id, account)
    await ws.follow(historyOf(id), since, { last: HISTORY_LENGTH })

    const activity = activityOf(id)
    ws.subscribe(activity)
    ws.track(activity, account.name)
    return ws.reply({ question, viewers: listViewers(websock, activity.name) })
  }
}
