import { isDate } from 'node:util/types'
import { isRecord } from '../../../wire/objects.ts'
import { formatDate } from '../../values/iso-date.ts'
import { isIntegerKey, MANY_KEYS } from '../../values/json-data.ts'
import {
  allowsAnything, constrainsContainers, constrainsPrimitives, copyableMembersOf, followReferences,
  typesOf, withoutContent
} from './copyable.ts'
import { LocatedMap } from './located-map.ts'
import { enter, refOf, type Located } from './references.ts'
import { toObject, type SchemaObject } from './subschemas.ts'

/** Returns a copy with only what a schema declares, or undefined if that needs the serializer. */
export type Copy = (value: unknown) => unknown

export interface CopyOptions {
  /** Handles a value whose schema allows anything. */
  readonly copyAnything: Copy
  /** How many keys a record may have, above the number of its `properties`. */
  readonly maxOtherKeys: number
  /** Whether an object with a field that is not enumerable is declined. */
  readonly declinesHidden: boolean
  /** Validates a primitive as the serializer does for the member of a union. */
  readonly compileMember: (schema: object) => (value: unknown) => unknown
}

/** The source text of a value that is left to the serializer. */
const DECLINED = 'undefined'
const DECLINE_NON_ARRAY = 'if (!Array.isArray(given) || given.toJSON !== undefined) return'

/** The source text that tests `v` for a type. */
const TYPE_TESTS = new Map<unknown, string>([
  ['string', "typeof v === 'string'"],
  ['number', 'Number.isFinite(v)'],
  ['integer', 'Number.isInteger(v)'],
  ['boolean', "typeof v === 'boolean'"],
  ['null', 'v === null']
])

/**
 * Builds a function whose result `JSON.stringify` writes exactly as fast-json-stringify writes the
 * original, in about half the time. It converts dates and fills in defaults. It declines all that
 * the serializer would coerce or reject, so errors have only one source.
 *
 * The copy is built from the schema, and holds only values that were read once and tested. Neither
 * a getter nor a `toJSON` can add a field to it.
 */
export function buildCopyDeclared (root: Located, options: CopyOptions): Copy {
  const source = new CopySource(options)
  const main = source.valueOf(root, false)
  const { copyAnything } = options
  const { tests } = source
  const scope = { copyAnything, hasHiddenField, isFieldsOnly, isRecord, toIsoString, tests }
  const text = `${source.functions.join('\n')}\nreturn (v) => ${main}`
  // eslint-disable-next-line no-new-func -- the names come from the app's schema, and are quoted
  return new Function(...Object.keys(scope), text)(...Object.values(scope)) as Copy
}

/**
 * Generates the source text, because a loop over the names would be slower than the serializer.
 *
 * The serializer selects the member of a union by validating the value. So inside a union, where
 * `isValidated` is true, only a valid value may be copied.
 */
class CopySource {
  readonly functions: string[] = []
  /** The validators and patterns that the source text calls. */
  readonly tests: Array<(value: never) => unknown> = []
  readonly #options: CopyOptions
  readonly #calls = new LocatedMap<string>()
  readonly #validatedCalls = new LocatedMap<string>()
  #nameCount = 0

  constructor (options: CopyOptions) {
    this.#options = options
  }

  /** Returns an expression that is the copy of `v`, or undefined. */
  valueOf (reference: Located, isInUnion: boolean): string {
    const located = followReferences(reference)
    if (allowsAnything(located.schema)) return 'copyAnything(v)'
    const members = copyableMembersOf(located, isInUnion)
    if (members === undefined) return DECLINED
    const isValidated = isInUnion || members[0] !== located
    const tests = members.flatMap(({ schema }) => this.#testPrimitive(schema, isValidated))
    const copies = [
      this.#copyDate(members),
      this.#copyContainer('array', members, isValidated),
      this.#copyContainer('object', members, isValidated)
    ]
    const copy = copies.filter((call) => call !== DECLINED).join(' ?? ') || DECLINED
    return tests.length === 0 ? copy : `${tests.join(' || ')} ? v : ${copy}`
  }

  /** Returns the conditions under which the serializer writes `v` unchanged. */
  #testPrimitive (schema: SchemaObject, isValidated: boolean): string[] {
    const typeTests = typesOf(schema).flatMap((type) => TYPE_TESTS.get(type) ?? [])
    if (typeTests.length === 0) return []
    const tests = [`(${typeTests.join(' || ')})`]
    if (schema.const !== undefined) tests.push(`v === ${JSON.stringify(schema.const)}`)
    if (isValidated && constrainsPrimitives(schema)) {
      // As in the serializer, a member that no message uses is never compiled.
      let validate: ((value: unknown) => unknown) | undefined
      const test = (value: unknown): unknown =>
        (validate ??= this.#options.compileMember(withoutContent(schema)))(value)
      tests.push(`${this.#addTest(test)}(v)`)
    }
    return [tests.join(' && ')]
  }

  #addTest (test: (value: never) => unknown): string {
    return `tests[${this.tests.push(test) - 1}]`
  }

  /** To the serializer's validator, a date is both a string and an object. */
  #copyDate (members: readonly Located[]): string {
    const member = findOnlyType('string', members, ['string', 'object'])
    if (member === undefined) return DECLINED
    const { schema } = member
    const isConverted = schema.format !== 'date' && schema.format !== 'time' &&
      schema.const === undefined && schema.enum === undefined
    return isConverted ? 'toIsoString(v)' : DECLINED
  }

  #copyContainer (
    type: 'array' | 'object', members: readonly Located[], isValidated: boolean
  ): string {
    const located = findOnlyType(type, members, [type])
    if (located === undefined) return DECLINED
    const { schema } = located
    if (schema.const !== undefined || (isValidated && constrainsContainers(schema))) return DECLINED
    const calls = isValidated ? this.#validatedCalls : this.#calls
    if (calls.get(located) === undefined) {
      // A recursive schema needs its name before its function is written.
      const name = `copy${this.#nameCount++}`
      calls.set(located, `${name}(v)`)
      const body = type === 'array'
        ? this.#copyItems(located, isValidated)
        : this.#copyProperties(located, isValidated)
      this.functions.push(`function ${name} (given) { let v\n${body ?? ''} }`)
      // The enclosing object then declines before it has copied its other fields.
      if (body === undefined) calls.set(located, DECLINED)
    }
    return calls.get(located) as string
  }

  #copyItems (located: Located, isValidated: boolean): string | undefined {
    const { items } = located.schema
    if (Array.isArray(items)) return this.#copyTuple(items, located, isValidated)
    return `${DECLINE_NON_ARRAY}
      const copy = new Array(given.length)
      for (let i = 0; i < copy.length; i++) {
        v = given[i]
        v = ${this.valueOf(enter(toObject(items), located), isValidated)}
        if (v === undefined) return
        copy[i] = v
      }
      return copy`
  }

  #copyTuple (items: unknown[], located: Located, isValidated: boolean): string | undefined {
    const values = items.map((item) => this.valueOf(enter(toObject(item), located), isValidated))
    const { minItems = 0 } = located.schema
    if (values.includes(DECLINED) || items.length < Number(minItems)) return undefined
    // The serializer rejects an instance in a tuple.
    const reads = values.map((value, i) => `v = given[${i}]
      if (isRecord(v) && v.constructor !== Object) return
      if ((v = ${value}) === undefined) return
      const item${i} = v`)
    return `${DECLINE_NON_ARRAY}
      if (given.length !== ${items.length}) return
      ${reads.join('\n')}
      return [${items.map((_, i) => `item${i}`).join(', ')}]`
  }

  #copyProperties (located: Located, isValidated: boolean): string | undefined {
    const properties = toObject(located.schema.properties)
    const declared = new Set(Object.keys(properties))
    const required = new Set(located.schema.required as string[] | undefined)
    if (!required.isSubsetOf(declared) || !declared.values().every(isOrdinaryKey)) return undefined
    // The copy would be a hash table, which is slower to write.
    if (declared.size >= MANY_KEYS) return undefined
    const copyOf = (name: string): string | undefined => this.#copyProperty(
      enter(toObject(properties[name]), located), required.has(name), isValidated
    )
    // The serializer writes the required properties first.
    const names = [...declared].sort((a, b) => Number(required.has(b)) - Number(required.has(a)))
    const copies = names.map(copyOf)
    const others = this.#copyOtherProperties(located, names, isValidated)
    if (copies.includes(undefined) || others === undefined) return undefined
    const keys = names.map((name) => JSON.stringify(name))
    const reads = keys.map((key, i) => `v = given[${key}]\n${copies[i]}\nconst field${i} = v`)
    const fields = keys.slice(0, required.size).map((key, i) => `${key}: field${i}`)
    // A codec would encode a field that is undefined.
    const optionalFields = keys
      .map((key, i) => `if (field${i} !== undefined) copy[${key}] = field${i}`)
      .slice(required.size)
    return `if (typeof given !== 'object' || given === null || given.toJSON !== undefined) return
      if (Object.getPrototypeOf(given) !== Object.prototype && !isFieldsOnly(given)) return
      ${this.#options.declinesHidden ? 'if (hasHiddenField(given)) return' : ''}
      ${reads.join('\n')}
      const copy = { ${fields.join(', ')} }
      ${optionalFields.join('\n')}
      ${others}
      return copy`
  }

  /** Returns statements that replace `v` with its copy. Undefined if they could only decline. */
  #copyProperty (child: Located, isRequired: boolean, isValidated: boolean): string | undefined {
    const { schema } = followReferences(child)
    // Its default is unknown.
    if (refOf(schema) !== undefined) return undefined
    const value = this.valueOf(child, isValidated)
    const copy = `if ((v = ${value}) === undefined) return`
    const filled = JSON.stringify(schema.default) as string | undefined
    if (isRequired && (filled === undefined || isValidated)) {
      return value === DECLINED ? undefined : copy
    }
    if (filled === undefined) return `if (v !== undefined) { ${copy} }`
    // In a literal, that key would set the prototype.
    if (filled.includes('"__proto__"')) return undefined
    return `if (v === undefined) v = ${filled}\nelse ${copy}`
  }

  /** Returns the statements for the keys outside `properties`, such as those of a record. */
  #copyOtherProperties (
    located: Located, names: readonly string[], isValidated: boolean
  ): string | undefined {
    const { patternProperties, additionalProperties } = located.schema
    const rules = Object.entries(toObject(patternProperties))
    // A validator also applies a pattern to the declared properties, and matches by code points.
    const validatesKeys = names.length > 0 || additionalProperties === false
    if (isValidated && rules.length > 0 && validatesKeys) return undefined
    if (additionalProperties !== undefined && additionalProperties !== false) {
      rules.push(['', additionalProperties])
    }
    const isDeclared =
      names.map((name) => `key === ${JSON.stringify(name)}`).join(' || ') || 'false'
    const [rule, ...otherRules] = rules
    if (rule === undefined) {
      const isClosed = isValidated && additionalProperties === false
      return isClosed ? `for (const key in given) if (!(${isDeclared})) return` : ''
    }
    const value = this.valueOf(enter(toObject(rule[1]), located), isValidated)
    if (otherRules.length > 0 || value === DECLINED) return undefined
    const pattern = new RegExp(rule[0])
    const matches = this.#addTest((key: string) => isOrdinaryKey(key) && pattern.test(key))
    // A validator also sees inherited keys.
    return `${isValidated ? 'for (const key in Object.getPrototypeOf(given)) return' : ''}
      const keys = Object.keys(given)
      if (keys.length > ${names.length + this.#options.maxOtherKeys}) return
      for (const key of keys) {
        if (${isDeclared}) continue
        if (!${matches}(key)) return
        v = given[key]
        if ((v = ${value}) === undefined) return
        copy[key] = v
      }`
  }
}

/** Returns the first member that allows one of `among`, if it allows only `type` and null. */
function findOnlyType (
  type: string, members: readonly Located[], among: readonly unknown[]
): Located | undefined {
  const member = members.find(({ schema }) => typesOf(schema).some((one) => among.includes(one)))
  const hasOnlyType = member !== undefined &&
    typesOf(member.schema).every((one) => one === type || one === 'null')
  return hasOnlyType ? member : undefined
}

/** True for the row of a driver or an instance of the app, and false for a `Map` or a promise. */
function isFieldsOnly (object: object): boolean {
  return Object.prototype.toString.call(object) === '[object Object]'
}

function hasHiddenField (object: object): boolean {
  return Object.getOwnPropertyNames(object).length !== Object.keys(object).length
}

/** False for an integer, which an object would move to the front, and for keys like `__proto__`. */
function isOrdinaryKey (key: string): boolean {
  return !(key in Object.prototype) && !isIntegerKey(key)
}

function toIsoString (value: unknown): string | undefined {
  const isPlain = value instanceof Date && Object.getPrototypeOf(value) === Date.prototype
  return isPlain && isDate(value) ? formatDate(value) : undefined
}
