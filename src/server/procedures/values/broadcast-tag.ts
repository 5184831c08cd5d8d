import { topicTagOf } from '../../connection/scopes/topic-tag.ts'

/** Together they limit the cache to about 3 MB. */
const MAX_RECENT_TAGS = 10_000
const MAX_CACHED_NAME_LENGTH = 128

/** A tag is a SHA-256, and each join and each broadcast needs one. */
const recentTags = new Map<string, string>()

/** Returns a topic's `$topic`. Each procedure has its own, as it encodes broadcasts its own way. */
export function broadcastTagOf (path: string, topic: string): string {
  const name = `\0${path}\0${topic}`
  let tag = recentTags.get(name)
  if (tag === undefined) {
    tag = topicTagOf(name)
    if (recentTags.size >= MAX_RECENT_TAGS) recentTags.clear()
    if (name.length <= MAX_CACHED_NAME_LENGTH) recentTags.set(name, tag)
  }
  return tag
}
