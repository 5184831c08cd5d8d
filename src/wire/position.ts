declare const kPosition: unique symbol

/**
 * A cursor into the history of a kept topic (a topic with message history). A client sends its
 * positions when it reconnects, so that the server can replay what it missed. Applications should
 * treat it as opaque. It has at most 64 characters, all of them URL-safe.
 *
 * The format is `<key>.<id>`: a 6-character key that identifies the topic, and the id of the last
 * message that the client received. A client stores the latest position per key, and joins them
 * with `~`.
 */
export type Position = string & {
  readonly [kPosition]: true
  // A callback may return a position, so the type mimics the result of `ws.ok()`. Adding it to the
  // `CallbackResult` union instead would hide the properties that all results share.
  readonly type: 'ok'
  readonly state: undefined
}

/** The length of the topic key at the start of a position. */
export const KEY_LENGTH = 6
/** Separates the positions of several topics in one string. */
export const POSITION_SEPARATOR = '~'

/** The id of a history entry: 1 to 57 letters, digits, `-` and `_`. */
const ID = /^[\w-]{1,57}$/
/** Matches a position, and captures its topic key. */
export const POSITION = /^([\w-]{6})\.[\w-]{1,57}$/

/** Returns true if the value can be the id in a position. */
export function isEntryId (value: unknown): value is string {
  return typeof value === 'string' && ID.test(value)
}

/** Builds a position from a topic key and an entry id. */
export function positionOf (key: string, id: string): Position {
  return `${key}.${id}` as Position
}

/** Returns true for a single, well-formed position. */
export function isPosition (value: unknown): value is Position {
  return typeof value === 'string' && POSITION.test(value)
}

/** Finds the position with this topic key in a joined string, and returns its entry id. */
export function findId (positions: string, key: string): string | undefined {
  const own = positions.split(POSITION_SEPARATOR).find((position) => position.startsWith(`${key}.`))
  return isPosition(own) ? own.slice(KEY_LENGTH + 1) : undefined
}
