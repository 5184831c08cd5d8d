import { isCodec, type AnyCodec } from '../wire/codec.ts'
import { findDiscriminator } from '../server/messages/discriminator.ts'
import { membersOf } from '../server/messages/union.ts'
import { dereference, enter, locate, type Located } from '../server/messages/references.ts'
import { isObject, toObject, type SchemaObject } from '../server/messages/subschemas.ts'
import { TypeToken } from '../server/messages/typed.ts'
import { hasZodCodec } from '../server/messages/zod.ts'
import type { ChannelOptions } from './channel.ts'
import { toJson, toJsonSchema, vendorOf } from './json-schema.ts'
import type { SchemaBook } from './components.ts'
import type { AsyncApiMessage, DocumentSchema } from './types.ts'

/** One message. `member` is the schema with its texts and examples. */
interface Found {
  readonly name: string
  readonly member: Located
  readonly payload: DocumentSchema
}

/** The messages of a route without a schema: any text, any bytes. */
const RAW: readonly AsyncApiMessage[] = [
  { name: 'text', summary: 'Any text', contentType: 'text/plain', payload: { type: 'string' } },
  {
    name: 'binary',
    summary: 'Any bytes',
    contentType: 'application/octet-stream',
    payload: {},
    'x-opcode': 'binary'
  }
]

/**
 * Describes the received or sent messages of a route, or the answers to its questions. Each member
 * of a union is a message. Its name is the value of the discriminating field, or else its title.
 * Empty when the schema matches nothing.
 */
export function describeMessages (
  part: 'receive' | 'send' | 'answer',
  { route, schema: { deprecated, websocket }, shared, book }: ChannelOptions
): readonly AsyncApiMessage[] {
  const schema = websocket?.[part]
  const age = { ...(deprecated === true && { deprecated }) }
  if (schema === undefined) return RAW.map((message) => ({ ...message, ...age }))
  const codec = firstCodec(route.options)
  const isBinary = codec?.opcode === 'binary'
  const unnamed = codec?.opcode === 'text' ? 'text/plain' : 'application/octet-stream'
  const contentType = codec === undefined ? 'application/json' : codec.contentType ?? unnamed
  const marks = {
    ...(part === 'answer' && { summary: 'Answers a question, and repeats its ref' }),
    ...(isBinary && { 'x-opcode': codec.opcode }),
    ...age
  }
  if (schema instanceof TypeToken) return [{ name: 'message', contentType, payload: {}, ...marks }]
  // zod's serializer encodes, so the schema's input is on the wire. With a `codec` option, only a
  // schema with two-way transforms is encoded, and any other is parsed to its output.
  const encodes = codec === undefined ? vendorOf(schema) === 'zod' : hasZodCodec(schema)
  const json = toJsonSchema(schema, part !== 'send' || encodes ? 'input' : 'output')
  return nameMembers(flatten(locate(json, shared)), book).map(({ name, member, payload }) => {
    const { title, description, examples, example } = dereference(member).schema
    const shown = (Array.isArray(examples) ? examples : [example])
      .map((value) => ({ payload: toJson(value) }))
      .filter(({ payload }) => payload !== undefined)
    return {
      name,
      ...(typeof title === 'string' && { title }),
      ...(typeof description === 'string' && { description }),
      contentType,
      payload,
      ...(shown.length > 0 && { examples: shown }),
      ...marks
    }
  })
}

/**
 * The members of a union, also of nested unions. A schema that is not a union is its only member.
 */
function flatten (whole: Located, seen: readonly SchemaObject[] = []): Located[] {
  const located = dereference(whole)
  if (isNever(located.schema)) return []
  const { $defs, definitions, ...schema } = located.schema
  const members = seen.includes(located.schema) ? [] : membersOf(schema)
  if (members.length === 0) return [whole]
  return members.flatMap((member) =>
    flatten(enter(toObject(member), located), [...seen, located.schema])
  )
}

/** Of codecs by their subprotocols the best one. */
function firstCodec (
  { codec, subprotocols: [best = ''] }: ChannelOptions['route']['options']
): AnyCodec | undefined {
  return codec === undefined || isCodec(codec) ? codec : codec[best]
}

function nameMembers (members: readonly Located[], book: SchemaBook): Found[] {
  const { path = [], groups = [] } = findDiscriminator(members) ?? {}
  return members.flatMap((member, i): Found[] => {
    const payload = book.add(member)
    const literals = [...groups]
      .filter(([, group]) => group.includes(member))
      .map(([value]) => value)
    const texts = literals.filter((value) => typeof value === 'string')
    if (texts.length > 1) {
      return texts.map((name) => ({ name, member, payload: narrow(payload, path, name) }))
    }
    const { title, $id } = dereference(member).schema
    const name = [...texts, title, $id, ...literals.map(String)]
      .find((text) => typeof text === 'string' && text !== '') as string | undefined
    const number = members.length === 1 ? '' : ` ${i + 1}`
    return [{ name: name ?? `message${number}`, member, payload }]
  })
}

/** Restricts a payload to one of the values of its discriminating field. */
function narrow (
  payload: DocumentSchema, [field = '', ...inner]: readonly string[], value: string
): DocumentSchema {
  if (inner.length > 0) return payload
  const { properties } = payload as { properties?: Record<string, object> }
  if (properties?.[field] === undefined) {
    return { allOf: [payload], properties: { [field]: { const: value } }, required: [field] }
  }
  const { enum: _all, anyOf: _any, ...property } = properties[field] as DocumentSchema
  return { ...payload, properties: { ...properties, [field]: { ...property, const: value } } }
}

interface View {
  readonly properties: Map<string, Located>
  readonly required: Set<string>
}

/** The properties of an object schema, each with its location. */
export function propertiesOf (
  located: Located,
  found: View = { properties: new Map(), required: new Set() },
  depth = 0
): View {
  const target = dereference(located)
  const { properties, required, allOf } = target.schema
  if (isObject(properties)) {
    for (const [key, property] of Object.entries(properties)) {
      found.properties.set(key, enter(toObject(property), target))
    }
  }
  if (Array.isArray(required)) for (const key of required) found.required.add(String(key))
  if (Array.isArray(allOf) && depth < 16) {
    for (const part of allOf) propertiesOf(enter(toObject(part), target), found, depth + 1)
  }
  return found
}

function isNever (schema: SchemaObject): boolean {
  const { not } = schema
  return isObject(not) ? Object.keys(not).length === 0 : not === true
}
