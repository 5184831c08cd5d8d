import { hash } from 'node:crypto'

/**
 * Returns the `$topic` by which a client assigns a topic's messages to its joins. It is a hash
 * because topic names can be long or private. It never contains a dot.
 */
export function topicTagOf (topic: string): string {
  return hash('sha256', topic, 'base64url').slice(0, 12)
}
