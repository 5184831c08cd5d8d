import { check } from './check.mjs'
import { isRecord } from './model.mjs'
import { appendField, parse } from './payload.mjs'

/** Ends the search in a schema that includes itself through `allOf` or a union. */
const MAX_DEPTH = 64

/** Adds `$dates` to the JSON of a frame that has dates, unless it is already there. */
export function withDates (text, schema, model) {
  const value = parse(text)?.value
  if (!isRecord(value) || '$dates' in value) return text
  const tree = findDates([schema], value, model)
  return tree === undefined ? text : appendField(text, '$dates', tree)
}

/** Returns 1 for a date, a tree for a value that contains dates, and otherwise undefined. */
function findDates (given, value, model) {
  const schemas = given.flatMap((schema) => applicable(schema, value, model))
  if (typeof value === 'string') return schemas.some((schema) => schema['x-date']) ? 1 : undefined
  if (typeof value !== 'object' || value === null || schemas.length === 0) return undefined
  const marked = Object.entries(value).flatMap(([key, item]) => {
    const children = schemas.map((schema) => childOf(schema, key, Array.isArray(value)))
    const found = findDates(children, item, model)
    return found === undefined ? [] : [[key, found]]
  })
  return marked.length === 0 ? undefined : Object.fromEntries(marked)
}

/** Returns a schema with its `allOf` parts, and the first alternative that the value matches. */
function applicable (given, value, model, depth = 0) {
  if (!isRecord(given) || depth > MAX_DEPTH) return []
  const schema = model.resolve(given)
  const alternative = (schema.anyOf ?? schema.oneOf)
    ?.find((member) => check(member, value, model).length === 0)
  const parts = [...schema.allOf ?? [], alternative]
  return [schema, ...parts.flatMap((part) => applicable(part, value, model, depth + 1))]
}

function childOf ({ properties = {}, additionalProperties, items, additionalItems }, key, isItem) {
  if (isItem) return Array.isArray(items) ? items[key] ?? additionalItems : items
  return Object.hasOwn(properties, key) ? properties[key] : additionalProperties
}
