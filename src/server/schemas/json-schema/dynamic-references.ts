import { isRecord } from '../../../wire/objects.ts'
import { canBundle, IDENTIFIERS, serializedTargetOf } from './bundle.ts'
import { allowsAnything } from './copyable.ts'
import { LocatedMap } from './located-map.ts'
import { enter, resolve, type Located } from './references.ts'
import { cloneSchema, copyChildren, type SchemaObject } from './subschemas.ts'

/*
 * Fastify's serializer ignores `$dynamicRef` and `$recursiveRef`, and so would write every field of
 * a value under them. Their target depends on the path to them: it is the anchor of the outermost
 * schema resource on that path that has one. So a schema is copied once for each scope in which it
 * is used, and in each copy they become a `$ref`.
 */

/** The dynamic anchors in effect, by name. The name of a `$recursiveAnchor` is empty. */
type Scope = ReadonlyMap<string, Located>

const DYNAMIC_KEYWORDS = ['$dynamicAnchor', '$dynamicRef', '$recursiveAnchor', '$recursiveRef']

/** Returns a schema with the same meaning and no dynamic references: itself if it has none. */
export function resolveDynamicReferences (root: Located): SchemaObject {
  return canBundle(root) ? root.schema : new Resolver(root).copyRoot()
}

/** Makes one self-contained copy. */
class Resolver {
  readonly #root: Located
  readonly #anchors: ReadonlyMap<string, readonly Located[]>
  readonly #namesByScope = new Map<string, LocatedMap<string>>()
  readonly #definitions: Record<string, SchemaObject> = {}
  #nameCount = 0

  constructor (root: Located) {
    this.#root = root
    this.#anchors = findAnchors(root)
  }

  copyRoot (): SchemaObject {
    const copy = this.#copy(this.#root, new Map())
    copy.definitions = this.#definitions
    return copy
  }

  #copy (located: Located, outer: Scope): Record<string, unknown> {
    const scope = this.#extend(outer, located)
    const copy = cloneSchema(located.schema, [...IDENTIFIERS, ...DYNAMIC_KEYWORDS])
    const copyChild = (child: unknown): unknown =>
      isRecord(child) ? this.#copy(enter(child, located), scope) : child
    for (const [keyword, value] of Object.entries(copy)) {
      copy[keyword] = copyChildren(keyword, value, copyChild) ?? value
    }
    const target = serializedTargetOf(located)
    if (target !== undefined) copy.$ref = this.#define(target, scope)

    const dynamicRef = located.schema['$dynamicRef'] ?? located.schema['$recursiveRef']
    if (typeof dynamicRef !== 'string') return copy
    const dynamicTarget = this.#findDynamicTarget(dynamicRef, located, scope)
    // The serializer reports a `$ref` without a target.
    const $ref = dynamicTarget === undefined ? dynamicRef : this.#define(dynamicTarget, scope)
    return allowsAnything(copy) ? Object.assign(copy, { $ref }) : this.#combine($ref, copy)
  }

  /**
   * The serializer ignores the keywords beside a `$ref`, so they need an `allOf`. It would merge a
   * recursive one for ever, unless that is a definition of its own.
   */
  #combine ($ref: string, keywords: SchemaObject): Record<string, unknown> {
    const name = this.#nextName()
    this.#definitions[name] = { allOf: [{ $ref }, keywords] }
    return { $ref: `#/definitions/${name}` }
  }

  /** Adds the anchors of a schema's resource, unless an outer resource has their names. */
  #extend (outer: Scope, { base }: Located): Scope {
    const scope = new Map(outer)
    for (const [name, anchors] of this.#anchors) {
      const anchor = anchors.find((candidate) => candidate.base === base)
      // An anchor without a rival decides nothing, and would only multiply the copies.
      if (anchor !== undefined && anchors.length > 1) scope.getOrInsert(name, anchor)
    }
    return scope
  }

  #findDynamicTarget (ref: string, from: Located, scope: Scope): Located | undefined {
    const name = ref.slice(ref.indexOf('#') + 1)
    const initial = resolve(ref, from)
    if (initial !== undefined && !anchorNamesOf(initial).includes(name)) return initial
    // As in Ajv, the reference's own resource needs no anchor.
    return scope.get(name) ?? initial ?? this.#anchors.get(name)?.[0]
  }

  /** Adds a schema to `definitions`, once for each scope, and returns the reference to it. */
  #define (target: Located, outer: Scope): string {
    const scope = this.#extend(outer, target)
    const key = Array.from(scope, ([name, { base }]) => `${base}#${name}`).sort().join(' ')
    const names = this.#namesByScope.getOrInsertComputed(key, () => new LocatedMap())
    let name = names.get(target)
    if (name === undefined) {
      name = this.#nextName()
      names.set(target, name)
      this.#definitions[name] = this.#copy(target, scope)
    }
    return `#/definitions/${name}`
  }

  #nextName (): string { return `resolved${this.#nameCount++}` }
}

/** The schemas with a dynamic anchor, including the shared ones, by the name of the anchor. */
function findAnchors ({ index: { own, shared } }: Located): Map<string, Located[]> {
  const found = new Map<string, Located[]>()
  // The index has a schema once for each of its URIs.
  for (const located of new Set([...own.values(), ...shared?.values() ?? []])) {
    for (const name of anchorNamesOf(located)) found.getOrInsert(name, []).push(located)
  }
  return found
}

function anchorNamesOf ({ schema: { $dynamicAnchor, $recursiveAnchor } }: Located): string[] {
  const names = typeof $dynamicAnchor === 'string' ? [$dynamicAnchor] : []
  return $recursiveAnchor === true ? [...names, ''] : names
}
