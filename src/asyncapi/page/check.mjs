import { isRecord } from './model.mjs'

/** Values nested deeper than this are left to the server's validation. */
const MAX_DEPTH = 64

/**
 * Validates a value, and returns its problems, such as `/count must be at least 1`.
 * Supports the common keywords of draft 07, except `format`. The result is only a hint for the
 * user, because the server validates every message itself.
 */
export function check (schema, value, model, path = '', depth = 0) {
  if (schema === true || depth > MAX_DEPTH) return []
  const at = path || 'the message'
  if (schema === false) return [`${at} is not allowed`]
  const problemsOf = (part, item = value) => check(part, item, model, path, depth + 1)
  if (typeof schema.$ref === 'string') return problemsOf(model.resolve(schema))
  const types = [schema.type].flat().filter((type) => type !== undefined)
  if (types.length > 0 && !types.some((type) => isOfType(value, type))) {
    return [`${at} must be ${types.join(' or ')}`]
  }
  const problems = []
  const add = (found) => { problems.push(...found) }
  const report = (text) => add([`${at} ${text}`])
  const checkChild = (part, item, key) =>
    add(check(part, item, model, `${path}/${key}`, depth + 1))
  if ('const' in schema && !equal(value, schema.const)) {
    report(`must be ${JSON.stringify(schema.const)}`)
  }
  if (Array.isArray(schema.enum) && !schema.enum.some((item) => equal(value, item))) {
    report(`must be one of ${schema.enum.map((item) => JSON.stringify(item)).join(', ')}`)
  }
  if (typeof value === 'string') checkString(schema, value, report)
  else if (typeof value === 'number') checkNumber(schema, value, report)
  else if (Array.isArray(value)) checkArray(schema, value, report, checkChild, problemsOf)
  else if (isRecord(value)) checkObject(schema, value, report, checkChild, problemsOf)
  checkCombinations(schema, report, add, problemsOf)
  return problems
}

function checkString (schema, text, report) {
  const length = [...text].length
  if (length < schema.minLength) report(`must have a length of at least ${schema.minLength}`)
  if (length > schema.maxLength) report(`must have a length of at most ${schema.maxLength}`)
  if (typeof schema.pattern === 'string' && !matchesPattern(schema.pattern, text)) {
    report(`must match ${schema.pattern}`)
  }
}

function checkNumber (schema, number, report) {
  if (number < schema.minimum) report(`must be at least ${schema.minimum}`)
  if (number > schema.maximum) report(`must be at most ${schema.maximum}`)
  if (number <= schema.exclusiveMinimum) report(`must be > ${schema.exclusiveMinimum}`)
  if (number >= schema.exclusiveMaximum) report(`must be < ${schema.exclusiveMaximum}`)
  if (schema.multipleOf > 0 && !Number.isInteger(number / schema.multipleOf)) {
    report(`must be a multiple of ${schema.multipleOf}`)
  }
}

function checkArray (schema, list, report, checkChild, problemsOf) {
  const { minItems, maxItems, uniqueItems, items, additionalItems, contains } = schema
  if (list.length < minItems) report(`must have at least ${minItems} items`)
  if (list.length > maxItems) report(`must have at most ${maxItems} items`)
  const isDuplicate = (item, i) => list.slice(0, i).some((other) => equal(item, other))
  if (uniqueItems === true && list.some(isDuplicate)) report('has duplicate items')
  list.forEach((item, i) => {
    const expected = Array.isArray(items) ? items[i] ?? additionalItems : items
    if (expected !== undefined) checkChild(expected, item, i)
  })
  if (contains !== undefined && list.every((item) => problemsOf(contains, item).length > 0)) {
    report('has no item that matches `contains`')
  }
}

function checkObject (schema, object, report, checkChild, problemsOf) {
  const { properties = {}, patternProperties = {}, additionalProperties, propertyNames } = schema
  const { required = [], dependencies = {}, minProperties, maxProperties } = schema
  const keys = Object.keys(object)
  const isMissing = (key) => !Object.hasOwn(object, key)
  for (const key of required.filter(isMissing)) report(`must have the property ${key}`)
  if (keys.length < minProperties) report(`must have at least ${minProperties} properties`)
  if (keys.length > maxProperties) report(`must have at most ${maxProperties} properties`)
  for (const key of keys) {
    const expected = Object.entries(patternProperties)
      .filter(([pattern]) => matchesPattern(pattern, key))
      .map(([, property]) => property)
    if (Object.hasOwn(properties, key)) expected.push(properties[key])
    if (expected.length === 0) expected.push(additionalProperties ?? true)
    for (const property of expected) checkChild(property, object[key], key)
    if (propertyNames !== undefined && problemsOf(propertyNames, key).length > 0) {
      report(`must not have the property ${key}`)
    }
  }
  for (const [key, expected] of Object.entries(dependencies)) {
    if (isMissing(key)) continue
    if (Array.isArray(expected)) {
      for (const other of expected.filter(isMissing)) report(`must have ${other} if it has ${key}`)
    } else if (problemsOf(expected).length > 0) {
      report(`does not match the schema that ${key} requires`)
    }
  }
}

function checkCombinations (schema, report, add, problemsOf) {
  for (const part of schema.allOf ?? []) add(problemsOf(part))
  for (const alternatives of [schema.anyOf, schema.oneOf].filter(Array.isArray)) {
    const found = alternatives.map((member) => problemsOf(member))
    const matching = found.filter((problems) => problems.length === 0).length
    if (matching > 1 && alternatives === schema.oneOf) report('matches several alternatives')
    if (matching > 0) continue
    // Report the problems of the closest alternative, unless there is a tie.
    const fewest = Math.min(...found.map((problems) => problems.length))
    const nearest = found.filter((problems) => problems.length === fewest)
    if (nearest.length === 1) add(nearest[0])
    else report('matches no alternative')
  }
  if (schema.not !== undefined && problemsOf(schema.not).length === 0) {
    report('matches a forbidden schema')
  }
  if (schema.if !== undefined) {
    const branch = problemsOf(schema.if).length === 0 ? schema.then : schema.else
    if (branch !== undefined) add(problemsOf(branch))
  }
}

function isOfType (value, type) {
  switch (type) {
    case 'null': return value === null
    case 'array': return Array.isArray(value)
    case 'object': return isRecord(value)
    case 'integer': return Number.isInteger(value)
    case 'number': return typeof value === 'number'
    case 'string': return typeof value === 'string'
    case 'boolean': return typeof value === 'boolean'
    default: return true
  }
}

/** A pattern that this browser cannot compile accepts every string, and the server decides. */
function matchesPattern (pattern, text) {
  try {
    return new RegExp(pattern, 'u').test(text)
  } catch {
    return true
  }
}

function equal (a, b) {
  if (a === b) return true
  if (Array.isArray(a)) {
    return Array.isArray(b) && a.length === b.length && a.every((item, i) => equal(item, b[i]))
  }
  if (!isRecord(a) || !isRecord(b)) return false
  const keys = Object.keys(a)
  return (
    keys.length === Object.keys(b).length &&
    keys.every((key) => Object.hasOwn(b, key) && equal(a[key], b[key]))
  )
}
