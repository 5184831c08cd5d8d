import { objectsOf, valuesOf, type ObjectSchema } from '../handled.ts'
import { TypeToken } from '../typed.ts'
import { pathOf, type RequestKind, type RequestKinds } from './kinds.ts'

/** How zod and other libraries export JSON Schema: https://standardschema.dev. */
interface StandardSchema {
  readonly '~standard'?: { readonly jsonSchema?: { input (options: object): object } }
}

/**
 * Finds a request whose `receive` schema requires `ref`, or a join whose schema requires `since`.
 * `parse.ts` removes these fields before validation, so every such request would fail with a 400
 * that asks for a field which the client has sent. Returns the mistake and its remedy, if any.
 *
 * Like `findUnhandled`, it sees only the members that are written inline.
 */
export function findRequiredLibraryField (
  { field, all }: RequestKinds, receive: object | undefined
): string | undefined {
  for (const { properties, required = [] } of readMembers(receive)) {
    const kinds = valuesOf(properties[field] ?? {}).flatMap((value) => all.get(value) ?? [])
    for (const kind of kinds) {
      const name = libraryFieldsOf(kind).find((each) => required.includes(each))
      if (name === undefined) continue
      return `it requires \`${name}\` for \`${pathOf(kind)}\`, but the library takes that field ` +
        `out before validation: remove \`${name}\` from the schema. The callback still receives it`
    }
  }
  return undefined
}

function readMembers (receive: object | undefined): readonly ObjectSchema[] {
  if (receive === undefined || receive instanceof TypeToken) return []
  const converter = (receive as StandardSchema)['~standard']?.jsonSchema
  if (converter === undefined) return objectsOf(receive) ?? []
  try {
    const libraryOptions = { unrepresentable: 'any' }
    return objectsOf(converter.input({ target: 'draft-07', libraryOptions })) ?? []
  } catch {
    // A schema without a JSON Schema form is still valid. It only cannot be checked.
    return []
  }
}

function libraryFieldsOf ({ isJoin }: RequestKind): readonly string[] {
  return isJoin ? ['ref', 'since'] : ['ref']
}
