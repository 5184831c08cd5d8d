import { ClientError, ReplyError } from 'fastify-websock/client'
import { MAX_REPLY_LENGTH } from '../limits.ts'
import type { Entry } from '../server/schema.ts'

const timeFormat = new Intl.DateTimeFormat('en', {
  weekday: 'short',
  hour: 'numeric',
  minute: '2-digit'
})

export function formatTime (at: number): string {
  return timeFormat.format(at)
}

export function formatEntry (entry: Entry): string {
  return entry.event === 'said' ? entry.text : `Voucher ${entry.code} for €${entry.euros}`
}

/** Explains why a reply was not sent. Validation messages are meant for developers. */
export function formatReplyError (error: Error): string {
  if (error instanceof ReplyError && error.code === 'FST_WEBSOCK_INVALID_MESSAGE') {
    return `A reply can have at most ${MAX_REPLY_LENGTH} characters.`
  }
  return formatError(error)
}

/** Explains to the user why a request or a join has failed. */
export function formatError (error: Error): string {
  if (error instanceof ReplyError) {
    return error.message
  }
  if (error instanceof ClientError && error.sent) {
    return 'The server did not confirm it. Check the conversation before you send it again.'
  }
  return 'There is no connection to the server.'
}
