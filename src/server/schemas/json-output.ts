import { hasFastKeys, isPlainJson, MAX_DEPTH } from '../values/json-data.ts'
import type { Copy } from './json-schema/declared-copy.ts'
import type { Output } from './output.ts'

/*
 * `JSON.stringify` beats the serializer only on V8's fast path. At the first hash table, integer
 * key or class instance, it starts the whole text again on the slow path, so a copy has none.
 */

/** With more keys added one by one, V8 may turn an object into a hash table. */
const MAX_OTHER_KEYS = 12

/**
 * A copy that is declined near its end adds a fifth to the serializer's time. After a long message
 * like that, the next ones of its schema are probably alike, and are not tried.
 */
const LONG_MESSAGE_LENGTH = 2048
const UNTRIED_MESSAGES = 15

/** Turns a message into JSON text. */
export const JSON_OUTPUT: Output<string> = {
  maxOtherKeys: MAX_OTHER_KEYS,
  declinesHidden: false,
  copyAnything: (value) => isPlainJson(value, MAX_DEPTH, hasFastKeys) ? value : undefined,
  withoutCopy: (serialize) => serialize,
  withCopy (copyDeclared, serialize) {
    let untried = 0
    return (message) => {
      if (untried > 0) {
        untried--
        return serializeOrCopy(message, serialize, copyDeclared)
      }
      const copy = copyDeclared(message)
      if (copy !== undefined) return JSON.stringify(copy)
      const json = serialize(message)
      if (json.length >= LONG_MESSAGE_LENGTH) untried = UNTRIED_MESSAGES
      return json
    }
  }
}

/**
 * The order of the two paths must not change a result. The serializer fails for a valid message if
 * it needs a part of the schema that Ajv cannot compile, and the copy may not need that part.
 */
function serializeOrCopy (
  message: unknown, serialize: (message: unknown) => string, copyDeclared: Copy
): string {
  try {
    return serialize(message)
  } catch (error) {
    const copy = copyDeclared(message)
    if (copy === undefined) throw error
    return JSON.stringify(copy)
  }
}
