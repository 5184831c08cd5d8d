import { canRead } from '../conversations.ts'
import type { Callbacks } from '../schema.ts'
import { activityOf } from '../topics.ts'

/**
 * Notifies the other viewers that this user is typing. It is not a request, so it has no reply,
 * and a thrown error would close the connection.
 */
export const typing: Callbacks['typing'] = ({ id }, { account }, ws) => {
  if (canRead(id, account)) {
    ws.broadcast(activityOf(id), { event: 'typing', author: account.name })
  }
}
