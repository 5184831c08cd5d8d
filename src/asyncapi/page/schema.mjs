import { disclosure, h, hashOf, inline } from './dom.mjs'
import { isRecord, nameOf } from './model.mjs'

const SIMPLE = new Set(['string', 'number', 'integer', 'boolean', 'null'])
const MAX_CHOICES = 12

/** Renders a schema as a tree. References expand on demand, because schemas can be recursive. */
export function showSchema (schema, model) {
  const hasParts = schema.properties !== undefined || schema.allOf !== undefined
  return h('div.schema',
    hasParts ? aboutOf(schema) : row(undefined, schema, false, model),
    fields(schema, model))
}

/** Renders a schema's properties, items and alternatives. */
function fields (given, model) {
  if (!isRecord(given) || given.$ref !== undefined) return []
  const { properties = {}, patternProperties = {}, additionalProperties, required = [] } = given
  const { items, allOf = [], anyOf, oneOf, not } = given
  const rows = [
    ...Object.entries(properties).map(([key, property]) =>
      field('li', key, property, required.includes(key), model)),
    ...Object.entries(patternProperties).map(([pattern, property]) =>
      field('li', `/${pattern}/`, property, false, model)),
    ...isRecord(additionalProperties)
      ? [field('li', 'additional properties', additionalProperties, false, model)]
      : []
  ]
  return [
    rows.length > 0 && h('ul', rows),
    additionalProperties === false && rows.length > 0 && h('p.quiet', 'No additional properties.'),
    Array.isArray(items) &&
      h('ul', items.map((item, i) => field('li', `[${i}]`, item, true, model))),
    isRecord(items) && !isSimple(items) && fields(items, model),
    allOf.map((part) => field('div.part', 'all of', part, false, model)),
    alternatives(anyOf, 'any of', model),
    alternatives(oneOf, 'one of', model),
    isRecord(not) && field('div.part', 'not', not, false, model)
  ]
}

function alternatives (list, word, model) {
  if (!Array.isArray(list) || list.every(isSimple)) return []
  return h('div.part',
    h('span.word', word),
    h('ul', list.map((kind) => field('li', undefined, kind, false, model))))
}

function field (element, key, schema, required, model) {
  return h(element, row(key, schema, required, model), fields(schema, model))
}

function row (key, schema, required, model) {
  return h('div.row',
    key !== undefined && h('code.key', key),
    required && h('span.required', { title: 'required' }, 'required'),
    h('span.type', typeText(schema)),
    h('span.quiet', constraintsOf(schema)),
    schema.deprecated === true && h('span.warning', 'deprecated'),
    key !== undefined && aboutOf(schema),
    schema.$ref !== undefined &&
      disclosure('details', 'expand', () => showSchema(model.resolve(schema), model)))
}

function aboutOf ({ title, description }) {
  const text = [title, description].filter((part) => typeof part === 'string').join(': ')
  return text !== '' && h('span.about', inline(text))
}

/** Renders the type of a schema, with links to named schemas. */
function typeText (schema) {
  if (!isRecord(schema)) return schema === false ? 'never' : 'any'
  const { $ref, enum: values, items, properties, allOf } = schema
  if ($ref !== undefined) return h('a', { href: hashOf('schemas', nameOf(schema)) }, nameOf(schema))
  if ('const' in schema) return JSON.stringify(schema.const)
  if (Array.isArray(values)) {
    const shown = values.slice(0, MAX_CHOICES).map((value) => JSON.stringify(value)).join(' | ')
    const more = values.length - MAX_CHOICES
    return more > 0 ? `${shown} | … ${more} more` : shown
  }
  const type = [schema.type].flat().filter(Boolean).join(' | ') || schema['x-type']
  const list = schema.anyOf ?? schema.oneOf
  if (Array.isArray(list)) {
    return list.every(isSimple) ? list.flatMap((kind, i) => [i > 0 && ' | ', typeText(kind)]) : type
  }
  if (Array.isArray(items)) return 'array'
  if (items !== undefined) return [`${type ?? 'array'} of `, typeText(items)]
  return type ?? (properties !== undefined ? 'object' : allOf !== undefined ? '' : 'any')
}

/** True if the type of a schema fits on one line. */
function isSimple (schema) {
  if (!isRecord(schema)) return true
  if (schema.$ref !== undefined || 'const' in schema || Array.isArray(schema.enum)) return true
  return (
    [schema.type].flat().every((type) => SIMPLE.has(type)) &&
    schema.anyOf === undefined &&
    schema.oneOf === undefined
  )
}

/** Summarizes the constraints of a schema, such as `1 to 500 characters`. */
export function constraintsOf (schema) {
  if (!isRecord(schema)) return ''
  const range = (low, high, unit) => {
    if (low === high) return low === undefined ? '' : `${low}${unit}`
    if (low === undefined) return `at most ${high}${unit}`
    return high === undefined ? `at least ${low}${unit}` : `${low} to ${high}${unit}`
  }
  const each = constraintsOf(schema.items)
  return [
    range(schema.minLength, schema.maxLength, ' characters'),
    range(schema.minItems, schema.maxItems, ' items'),
    range(schema.minProperties, schema.maxProperties, ' properties'),
    range(schema.minimum, schema.maximum, ''),
    schema.exclusiveMinimum !== undefined && `greater than ${schema.exclusiveMinimum}`,
    schema.exclusiveMaximum !== undefined && `less than ${schema.exclusiveMaximum}`,
    schema.multipleOf !== undefined && `multiple of ${schema.multipleOf}`,
    schema.uniqueItems === true && 'unique items',
    schema.format,
    schema['x-date'] === true && 'marked in $dates',
    schema.pattern !== undefined && `matches ${schema.pattern}`,
    each !== '' && `each ${each}`,
    'default' in schema && `default ${JSON.stringify(schema.default)}`
  ].filter(Boolean).join(', ')
}
