import type { MessageCompilers } from './compilers.ts'
import { buildCheckSendable } from './sendable.ts'
import { findDiscriminatedUnion, type Literal } from './union.ts'

type Serialize = (message: unknown) => string

/**
 * Builds the function that writes a message as JSON, with only the properties that the schema
 * declares.
 *
 * A discriminated union gets one serializer per member. Given the whole union,
 * fast-json-stringify would validate the message against each member in turn, which is slow.
 */
export function buildSerialize (schema: object, compilers: MessageCompilers): Serialize {
  const union = findDiscriminatedUnion(schema)
  if (union === undefined) return buildCheckedSerialize(schema, compilers)
  const { field, read } = union
  const serializers = new Map<Literal | undefined, Serialize>()
  for (const [value, member] of union.members) {
    serializers.set(value, enforceMinItems(member, buildSerialize(member, compilers)))
  }
  return (message) => {
    const value = read(message)
    const serialize = serializers.get(value)
    if (serialize === undefined) {
      throw new TypeError(value === undefined
        ? `no ${field}, by which the \`send\` schema tells messages apart`
        : `no member of the \`send\` schema has this ${field}`)
    }
    return serialize(message)
  }
}

/** Rejects a tuple that lacks its last items, which serializers would write as it is. */
function enforceMinItems (
  { minItems = 0 }: { readonly minItems?: number }, serialize: Serialize
): Serialize {
  if (minItems === 0) return serialize
  return (message) => {
    if ((message as unknown[]).length >= minItems) return serialize(message)
    throw new TypeError(`it has fewer than ${minItems} items`)
  }
}

/**
 * Builds a serializer that rejects values that JSON cannot represent. The serializers of zod and
 * similar libraries validate the message themselves.
 */
function buildCheckedSerialize (
  schema: object, { serializer, isJsonSchema }: MessageCompilers
): Serialize {
  const serialize = serializer(schema)
  const checkSendable = isJsonSchema(schema) ? buildCheckSendable(schema) : () => {}
  return (message) => {
    if (message === undefined) throw new TypeError('undefined is not JSON')
    checkSendable(message)
    return serialize(message)
  }
}
