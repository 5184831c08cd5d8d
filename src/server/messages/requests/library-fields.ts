import { objectsOf, valuesOf, type ObjectSchema } from '../handled.ts'
import { TypeToken } from '../typed.ts'
import { pathOf, type RequestKind, type RequestKinds } from './kinds.ts'

/** How zod and other libraries export JSON Schema: https://standardschema.dev. */
interface StandardSchema {
  readonly '~standard'?: { readonly jsonSchema?: { input (options: object): object } }
}

/** A field of the library that the `receive` schema of a request or a join declares too. */
export interface LibraryField {
  readonly isRequired: boolean
  /** Describes the mistake and its remedy. */
  readonly mistake: string
}

/**
 * Finds the requests whose `receive` schema declares `ref`, and the joins whose schema declares
 * `ref` or `since`. `parse.ts` removes these fields before validation. With a required one, every
 * such request would fail with a 400 that asks for a field which the client has sent. An optional
 * one is not validated, and the callback gets the library's value.
 *
 * Like `findUnhandled`, it sees only the members that are written inline.
 */
export function findLibraryFields (
  { field, all }: RequestKinds, receive: object | undefined
): LibraryField[] {
  return readMembers(receive).flatMap(({ properties, required = [] }) => {
    const kinds = valuesOf(properties[field] ?? {}).flatMap((value) => all.get(value) ?? [])
    return kinds.flatMap((kind) => libraryFieldsOf(kind)
      .filter((name) => required.includes(name) || Object.hasOwn(properties, name))
      .map((name) => describe(name, kind, required.includes(name))))
  })
}

function describe (name: string, kind: RequestKind, isRequired: boolean): LibraryField {
  const mistake = isRequired
    ? `it requires \`${name}\` for \`${pathOf(kind)}\`, but the library takes that field out ` +
      `before validation: remove \`${name}\` from the schema. The callback still receives it`
    : `it declares \`${name}\` for \`${pathOf(kind)}\`, but that field belongs to the library. ` +
      "It is not validated, and the callback receives the library's value. Rename the field if " +
      'it is your own, and otherwise remove it from the schema'
  return { isRequired, mistake }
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
