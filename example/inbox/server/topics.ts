import { topic, type Websock } from 'fastify-websock'
import type { Entry, TypingSignal } from './schema.ts'

/** How many entries of a conversation are stored. */
export const HISTORY_LENGTH = 200
const ONE_WEEK_MS = 7 * 24 * 60 * 60 * 1000

/** The entries of a conversation. They are stored, and replayed after a reconnect. */
export function historyOf (id: string) {
  return topic<{ Message: Entry }>(`inbox history ${id}`, {
    keep: { messages: HISTORY_LENGTH, ms: ONE_WEEK_MS }
  })
}

/** Who has a conversation open, and who is typing. Neither is worth storing. */
export function activityOf (id: string) {
  return topic<{ Message: TypingSignal }>(`inbox activity ${id}`)
}

/** Returns the names present on a topic, once each even if someone has several tabs open. */
export function listViewers (websock: Websock, topicName: string): string[] {
  const names = websock.presence(topicName).map(({ key }) => key)
  return [...new Set(names)].sort()
}
