import { copyString } from '../../values/bytes.ts'
import { topicTagOf } from '../../connection/scopes/topic-tag.ts'
import { getOrAdd } from '../../maps.ts'

/** Together they limit the cache to about 3 MB. */
const MAX_RECENT_TAGS = 10_000
const MAX_CACHED_NAME_LENGTH = 128

/**
 * A tag is a SHA-256, and each join and each broadcast needs one. By path and then by topic,
 * because a concatenated key would have to be copied and hashed for each lookup.
 */
const recentTags = new Map<string, Map<string, string>>()
let cachedCount = 0

/** Returns a topic's `$topic`. Each procedure has its own, as it encodes broadcasts its own way. */
export function broadcastTagOf (path: string, topic: string): string {
  const recent = recentTags.get(path)?.get(topic)
  if (recent !== undefined) return recent
  const name = `\0${path}\0${topic}`
  const tag = topicTagOf(name)
  if (name.length > MAX_CACHED_NAME_LENGTH) return tag
  if (cachedCount++ % MAX_RECENT_TAGS === 0) recentTags.clear()
  // `topic` may be a substring, which retains a whole message.
  getOrAdd(recentTags, path, () => new Map()).set(copyString(topic), tag)
  return tag
}
