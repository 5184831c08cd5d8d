// Generates types that refer to themselves and to each other, and values for them.
import { pick, type Random } from '../../helpers/random.ts'
import type { Schema } from './send-schemas.ts'

const TYPE_IDS = ['type0', 'type1', 'type2']
const LINK_NAMES = ['left', 'right']
const text = { type: 'string' }

/** Fastify's serializer accepts these, until it needs Ajv to compile them. */
const REJECTED_BY_AJV: readonly Schema[] = [
  { $ref: 'user', nullable: true },
  { allOf: [{ $ref: 'user' }], nullable: true },
  { type: 'string', pattern: '^\\d\\-\\d$' }
]

const WRAPPERS = {
  single: (schema: Schema): Schema => schema,
  array: (schema: Schema): Schema => ({ type: 'array', items: schema }),
  nullable: (schema: Schema): Schema => ({ anyOf: [schema, { type: 'null' }] })
}

/** Where a type is declared. Except for a shared one, that is inside the type before it. */
const PLACES = ['inline', 'definitions', 'pointer', 'cyclic', 'shared'] as const

interface Link {
  readonly target: number
  readonly wrapper: keyof typeof WRAPPERS
  /** Whether a type refers to itself with `#`. */
  readonly isRelative: boolean
}

interface LinkedType {
  readonly place: typeof PLACES[number]
  readonly childWrapper: keyof typeof WRAPPERS
  readonly links: readonly Link[]
  readonly isLeafRelative: boolean
  readonly unused: Schema
}

export class LinkedSchemas {
  readonly #random: Random
  readonly #types: readonly LinkedType[]
  readonly #reusesObjects: boolean

  constructor (random: Random) {
    this.#random = random
    const pickWrapper = () => pick(random, ['single', 'array', 'nullable'] as const)
    const places = TYPE_IDS.map((_, index) => index === 0 ? 'inline' : pick(random, PLACES))
    const pickTarget = (index: number): number => {
      // A shared schema does not refer back to the schema of a route.
      const first = Math.max(0, places.lastIndexOf('shared', index))
      return random(4) === 0 ? first + random(TYPE_IDS.length - first) : index
    }
    this.#types = places.map((place, index) => ({
      place,
      childWrapper: pickWrapper(),
      links: LINK_NAMES.slice(random(3)).map(() => ({
        target: pickTarget(index),
        wrapper: pickWrapper(),
        isRelative: random(2) === 0
      })),
      isLeafRelative: random(3) === 0,
      unused: random(6) === 0 ? pick(random, REJECTED_BY_AJV) : text
    }))
    this.#reusesObjects = random(2) === 0
  }

  /**
   * Builds the first type, and the shared schemas that it needs. With `absolute`, every reference
   * starts with an id, which is the form that Fastify's serializer resolves correctly.
   */
  build (form: 'as generated' | 'absolute'): { schema: Schema, shared: Schema[] } {
    const shared: Schema[] = [{ $id: 'user', type: 'object', properties: { name: text } }]
    const linksByText = new Map<string, Schema>()

    const buildLink = ({ target, wrapper, isRelative }: Link, from: number): Schema => {
      const isKept = isRelative && target === from && form === 'as generated'
      const link = WRAPPERS[wrapper]({ $ref: isKept ? '#' : `${TYPE_IDS[target]}#` })
      if (!this.#reusesObjects || form === 'absolute') return link
      return linksByText.getOrInsert(JSON.stringify(link), link)
    }

    const buildType = (index: number): Schema => {
      const { links, isLeafRelative, childWrapper, unused } = this.#types[index]!
      const $id = TYPE_IDS[index]!
      const leafId = isLeafRelative && form === 'as generated' ? '' : $id
      const definitions: Schema = { leaf: { type: 'object', properties: { [$id]: text } } }
      const properties: Schema = {
        event: { const: 'linked' },
        count: { type: 'number' },
        [$id]: text,
        unused,
        leaf: { $ref: `${leafId}#/definitions/leaf` }
      }
      for (const [i, link] of links.entries()) properties[LINK_NAMES[i]!] = buildLink(link, index)
      if (index + 1 < TYPE_IDS.length) {
        properties.child = WRAPPERS[childWrapper](declare(index + 1, definitions))
      }
      return { $id, type: 'object', required: ['event'], properties, definitions }
    }

    /** Returns the schema by which the type before it uses this one. */
    const declare = (index: number, definitions: Schema): Schema => {
      const { place } = this.#types[index]!
      const type = buildType(index)
      if (place === 'inline') return type
      if (place === 'cyclic') return { $defs: { [type.$id]: type }, $ref: type.$id }
      if (place === 'shared') shared.push(type)
      else definitions.child = type
      return { $ref: place === 'pointer' ? `${TYPE_IDS[index - 1]}#/definitions/child` : type.$id }
    }

    return { schema: structuredClone(buildType(0)), shared: structuredClone(shared) }
  }

  /** Every object has the fields of all types, so a reference to the wrong one changes the JSON. */
  value (index = 0, depth = 0): object {
    const fields = Object.fromEntries(TYPE_IDS.map((id) => [id, id]))
    const value: Schema = { event: 'linked', ...fields, leaf: fields }
    const { links, childWrapper } = this.#types[index]!
    const add = (name: string, target: number, wrapper: Link['wrapper']): void => {
      if (depth === 4 || target === TYPE_IDS.length || this.#random(3) === 0) return
      const linked = this.value(target, depth + 1)
      if (wrapper === 'nullable' && this.#random(4) === 0) value[name] = null
      else value[name] = wrapper === 'array' ? [linked] : linked
    }
    for (const [i, { target, wrapper }] of links.entries()) add(LINK_NAMES[i]!, target, wrapper)
    add('child', index + 1, childWrapper)
    return value
  }
}
