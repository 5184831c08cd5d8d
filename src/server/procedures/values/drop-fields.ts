import { isDate, isSet } from 'node:util/types'
import { isObject } from '../../../wire/objects.ts'
import { isPlainObject } from '../../foreign-value.ts'

type Fields = Readonly<Record<string, unknown>>

/** What a schema's own `parse` returns for a value that it accepts. */
export interface Parsed { readonly value: unknown }

export interface Reduced {
  readonly value: unknown
  /** The path, such as `/price`, of the first value that the schema would have changed. */
  readonly untransformed: string | undefined
}

/**
 * Returns `given` without the fields that its parsed copy lacks.
 *
 * Compatibility (0.6.0): if the validator returns no value, a handler's values are sent as they
 * are. They may be transformed already, so the copy only shows which fields to drop.
 */
export function dropFields (
  given: unknown, copy: unknown, parse: (value: unknown) => Parsed | undefined
): Reduced {
  let untransformed: string | undefined
  let hasDropped = false
  const reduce = (original: unknown, parsed: unknown, path: string): unknown => {
    if (Object.is(original, parsed)) return parsed
    // A transform to undefined drops a field, unless it has no content to hide.
    if (parsed === undefined && original !== null && original !== '') return undefined
    if (!isObject(original) || isDate(original)) {
      const isSameDate = isDate(original) && isDate(parsed) && +original === +parsed
      if (!isSameDate) untransformed ??= path
      return original
    }
    if (Array.isArray(original)) {
      if (isSet(parsed)) untransformed ??= path
      const items = isSet(parsed) ? [...parsed] : parsed
      if (!Array.isArray(items) || items.length !== original.length) return items
      return items.map((item, index) => reduce(original[index], item, `${path}/${index}`))
    }
    if (!isPlainObject(parsed)) return parsed
    // An instance, such as a Map, may hold more than its keys show.
    hasDropped ||= !isPlainObject(original) ||
      Object.keys(original).some((key) => parsed[key] === undefined)
    return Object.fromEntries(Object.entries(parsed).flatMap(([key, child]) => {
      // 0.6.0 sent no inherited getter or method, so its raw value must not appear now.
      if (key in original && !Object.hasOwn(original, key)) return [[key, child]]
      const kept = reduce(original[key], child, `${path}/${key}`)
      return kept !== undefined || key in original ? [[key, kept]] : []
    }))
  }
  const value = reduce(given, copy, '')
  if (untransformed === undefined || !hasDropped) return { value, untransformed }

  // If the schema needs a dropped field, a transform has moved it, and only the copy is complete.
  const isComplete = parsesLike(copy, () => parse(value))
  return isComplete ? { value, untransformed } : { value: copy, untransformed: undefined }
}

function parsesLike (copy: unknown, parse: () => Parsed | undefined): boolean {
  try {
    const parsed = parse()
    return parsed !== undefined && hasSameShape(parsed.value, copy)
  } catch {
    // A transform has read a field that was dropped.
    return false
  }
}

/** Ignores the values, because a default or a transform may return another one each time. */
function hasSameShape (left: unknown, right: unknown): boolean {
  if (left === right) return true
  if (!isData(left) || !isData(right)) return typeof left === typeof right && !left === !right
  return Object.keys({ ...left, ...right }).every((key) => hasSameShape(left[key], right[key]))
}

function isData (value: unknown): value is Fields {
  return isPlainObject(value) || Array.isArray(value)
}
