// What 0.6.0 broadcast to write dump.sql. clients.json has, for each topic, the position before the
// first message and that of each message. The outbox has the same rows as that of 0.5.0.
import type { Message } from '../../stored-helpers.ts'
import { TOPICS as EARLIER, WEEK_MS, type StoredTopic } from '../0.5.0/topics.ts'

const KEEP_THREE = { messages: 3, ms: WEEK_MS }
const VALUES = asIn050('values')

/**
 * 2,000 other messages came first, and only the last one was stored with this `keep`. Revision 2
 * deletes 2,000 entries at a time, so six that exceed `keep` are still in the table.
 */
export const REDUCED: StoredTopic = {
  name: 'reduced', keep: KEEP_THREE, messages: numbered(9), ids: ['1', '2']
}

export const TOPICS: readonly StoredTopic[] = [
  asIn050('plain'),
  asIn050('räume/ünïcode 😀 {a tag} x\n*'),
  { ...VALUES, messages: VALUES.messages.with(2, { event: 'text', long: 'x'.repeat(900) }) },
  { name: 'only three', keep: KEEP_THREE, messages: numbered(6), ids: [...'123456'] },
  asIn050('another field }'),
  asIn050('silent'),
  asIn050('cleared'),
  REDUCED,
  asIn050('orders')
]

function asIn050 (name: string): StoredTopic {
  return EARLIER.find((topic) => topic.name === name)!
}

function numbered (count: number): Message[] {
  return Array.from({ length: count }, (_, index) => ({ event: 'said', n: index + 1 }))
}
