import { isRecord } from './model.mjs'

const MAX_DEPTH = 8
const FORMATS = {
  'date-time': '2026-01-31T12:00:00Z',
  date: '2026-01-31',
  time: '12:00:00Z',
  email: 'user@example.com',
  uuid: '3fa85f64-5717-4562-b3fc-2c963f66afa6',
  uri: 'https://example.com/',
  url: 'https://example.com/',
  hostname: 'example.com',
  ipv4: '192.0.2.1',
  ipv6: '2001:db8::1'
}

/** Generates a small value that matches a schema, preferring the schema's examples and defaults. */
export function sample (given, model, depth = 0) {
  const schema = model.resolve(given)
  if (!isRecord(schema)) return null
  // A discriminator that is restricted to one value keeps the default of its enum.
  if ('const' in schema) return schema.const
  if (Array.isArray(schema.examples) && schema.examples.length > 0) return schema.examples[0]
  if ('default' in schema) return schema.default
  if (Array.isArray(schema.enum) && schema.enum.length > 0) return schema.enum[0]
  const alternatives = schema.anyOf ?? schema.oneOf
  if (Array.isArray(alternatives)) {
    const kind = sample(simplest(alternatives, model), model, depth + 1)
    return isRecord(kind) && schema.properties !== undefined
      ? { ...sampleObject(schema, model, depth), ...kind }
      : kind
  }
  if (Array.isArray(schema.allOf)) {
    const parts = schema.allOf.map((part) => model.resolve(part))
    return sampleAll([...parts, { ...schema, allOf: undefined }], model, depth)
  }
  switch (typeOf(schema)) {
    case 'object': return sampleObject(schema, model, depth)
    case 'array': return sampleArray(schema, model, depth)
    case 'string': return sampleString(schema)
    case 'integer': case 'number': return sampleNumber(schema)
    case 'boolean': return false
    default: return null
  }
}

/** Samples `allOf`: merges the parts if all are objects, and otherwise uses the last one. */
function sampleAll (parts, model, depth) {
  const typed = parts.filter((part) => typeOf(part) !== undefined)
  if (!typed.every((part) => typeOf(part) === 'object')) {
    return sample(typed.at(-1), model, depth + 1)
  }
  return sampleObject({
    properties: Object.assign({}, ...typed.map(({ properties }) => properties)),
    required: typed.flatMap(({ required = [] }) => required)
  }, model, depth)
}

/** Picks the simplest alternative, so that sampling a recursive union terminates. */
function simplest (alternatives, model) {
  const weigh = (kind) => {
    const schema = model.resolve(kind)
    if (schema.anyOf !== undefined) return 2
    return { null: 1, object: 2, array: 2 }[typeOf(schema)] ?? 0
  }
  return [...alternatives].sort((a, b) => weigh(a) - weigh(b))[0]
}

function typeOf (schema) {
  const [type] = [schema.type].flat()
  if (type !== undefined) return type
  if (schema.properties !== undefined || schema.required !== undefined) return 'object'
  return schema.items === undefined ? undefined : 'array'
}

/** Includes the required properties, and those with a constant, a default or examples. */
function sampleObject ({ properties = {}, required = [] }, model, depth) {
  if (depth > MAX_DEPTH) return {}
  const hasValue = (property) =>
    isRecord(property) && ('const' in property || 'default' in property || 'examples' in property)
  const keys = Object.keys(properties).filter((key) =>
    required.includes(key) || hasValue(properties[key]))
  return Object.fromEntries([...new Set([...keys, ...required])].map((key) =>
    [key, sample(properties[key], model, depth + 1)]))
}

function sampleArray ({ items, minItems = 0 }, model, depth) {
  if (depth > MAX_DEPTH) return []
  const length = Math.min(Math.max(minItems, Array.isArray(items) ? items.length : 0), 20)
  return Array.from({ length }, (_, i) =>
    sample(Array.isArray(items) ? items[i] : items, model, depth + 1))
}

function sampleString ({ format, minLength = 0, maxLength = Infinity }) {
  return FORMATS[format] ?? 'text'.padEnd(Math.min(minLength, 10_000), 'x').slice(0, maxLength)
}

/** Returns the number closest to 0 that the schema allows. */
function sampleNumber (schema) {
  const { exclusiveMinimum = -Infinity, exclusiveMaximum = Infinity } = schema
  const { minimum = exclusiveMinimum + 0.001, maximum = exclusiveMaximum - 0.001 } = schema
  const { multipleOf: step = schema.type === 'integer' ? 1 : 0 } = schema
  const closest = Math.max(minimum, Math.min(maximum, 0))
  const steps = Math.ceil(Math.abs(closest) / step) * Math.sign(closest)
  return step > 0 ? steps * step : closest
}
