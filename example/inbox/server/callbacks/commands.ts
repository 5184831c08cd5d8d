import { createHash, randomUUID } from 'node:crypto'
import { readConversation } from '../conversations.ts'
import { OverLimit } from '../errors.ts'
import type { Callbacks, Entry } from '../schema.ts'
import { historyOf } from '../topics.ts'

// A client can send a command without having joined, so each one checks access. It also resends
// unanswered commands with the same `ref`, so each one uses that as an idempotency key.

/** Adds a message to a conversation. The reply confirms that it is stored. */
export const say: Callbacks['say'] = async ({ id, text, ref }, { account }, ws) => {
  readConversation(id, account)

  const entry: Entry = { event: 'said', author: account.name, at: Date.now(), text }
  await ws.append(historyOf(id), entry, { id: [account.id, ref] })
  return ws.reply()
}

/** Sends the customer a voucher, and replies with its code. */
export const sendVoucher: Callbacks['sendVoucher'] = async (message, { account }, ws) => {
  const { id, euros, ref = randomUUID() } = message
  readConversation(id, account)
  if (euros > account.voucherLimit) {
    throw new OverLimit(account.voucherLimit)
  }

  const code = voucherCodeOf(account.id, ref)
  const entry: Entry = { event: 'voucherSent', author: account.name, at: Date.now(), euros, code }
  await ws.append(historyOf(id), entry, { id: [account.id, ref] })
  return ws.reply({ code })
}

/** Derives the code from the request, so that a retry gets the code of the first attempt. */
function voucherCodeOf (accountId: string, ref: string): string {
  const hash = createHash('sha256').update(`${accountId} ${ref}`).digest('hex')
  return hash.slice(0, 8).toUpperCase()
}
