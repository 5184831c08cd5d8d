import { topic } from 'fastify-websock'

// The topics of a chat room. rooms.ts and chat.ts share them, so their users meet in one room.

export const HISTORY_LENGTH = 50

interface Said {
  event: 'said'
  from: string
  text: string
  at: number
  ref?: string
}

/** The messages of a room, kept for clients that reconnect. */
export function messagesOf (room: string) {
  const keep = { messages: HISTORY_LENGTH, ms: 86_400_000 }
  return topic<{ Message: Said }>(`chat ${room}`, { keep })
}

/** The users in a room. Without `keep`, the same name is a separate topic, which has presence. */
export function membersOf (room: string): string {
  return `chat ${room}`
}
