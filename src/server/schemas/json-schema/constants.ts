import { isLiteral, type Literal } from './discriminator.ts'
import { conjunctsOf, enter, type Located } from './references.ts'
import { toObject } from './subschemas.ts'

type Serialize = (message: unknown) => string

/** Receives the path, such as `/event`, and the constant that has replaced another value. */
export type OnOverwrite = (path: string, constant: Literal) => void

interface Constant {
  readonly path: readonly string[]
  readonly value: Literal
}

/** Covers a discriminator such as `data/type`, and ends the search in a recursive schema. */
const MAX_PATH_LENGTH = 2

/**
 * Wraps the serializer of a schema that is not a union. For a field with `const`,
 * fast-json-stringify writes that constant whatever the message has there, so a message of another
 * kind is sent under the wrong name. `onOverwrite` is called for the first such message.
 */
export function watchConstants (
  serialize: Serialize, schema: Located, onOverwrite: OnOverwrite
): Serialize {
  let constants = findConstants(schema, [])
  if (constants.length === 0) return serialize
  return (message) => {
    const json = serialize(message)
    for (const { path, value } of constants) {
      const given = read(message, path)
      // An app may leave a constant to the serializer.
      if (given === value || given === undefined || given === null) continue
      if (maySerializeAs(given, value)) continue
      if (wasWritten(json, path, value)) {
        constants = []
        onOverwrite(`/${path.join('/')}`, value)
        break
      }
      // The serializer does not write this constant, and parsing each message would be slow.
      constants = constants.filter((other) => other.path !== path)
    }
    return json
  }
}

function findConstants (located: Located, path: readonly string[]): Constant[] {
  return conjunctsOf(located).flatMap((conjunct) => {
    const { const: value, properties, items } = conjunct.schema
    if (isLiteral(value)) return path.length > 0 ? [{ path, value }] : []
    if (path.length === MAX_PATH_LENGTH) return []
    const children = Object.entries(Array.isArray(items) ? items : toObject(properties))
    return children.flatMap(([key, child]) =>
      findConstants(enter(toObject(child), conjunct), [...path, key]))
  })
}

/**
 * Returns undefined below an object with `toJSON`, whose fields the serializer does not see, and
 * below a getter, which may build another object in each call.
 */
function read (message: unknown, path: readonly string[]): unknown {
  let value = message
  let remaining = path.length
  for (const key of path) {
    if (typeof value !== 'object' || value === null || 'toJSON' in value) return undefined
    value = --remaining === 0
      ? (value as Readonly<Record<string, unknown>>)[key]
      : Object.getOwnPropertyDescriptor(value, key)?.value
  }
  return value
}

/** It does not call `toJSON`, which is the app's code. */
function maySerializeAs (given: unknown, constant: Literal): boolean {
  return typeof given === 'bigint' ? Number(given) === constant : 'toJSON' in Object(given)
}

/** The serializer of another compiler may write the value as it is, or not write JSON at all. */
function wasWritten (json: string, path: readonly string[], value: Literal): boolean {
  try {
    return read(JSON.parse(json), path) === value
  } catch {
    return false
  }
}
