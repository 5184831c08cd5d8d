import { isObject } from '../../../wire/objects.ts'
import { MAX_ISSUES } from '../limits/budget.ts'
import type { Validate } from '../standard-schema.ts'

/*
 * Limits what one validation costs. ArkType's compiled code has no hook, so the methods of its
 * traversal are wrapped on their prototype. They differ only during our validations.
 */

interface Errors {
  readonly _: object[]
  _merge (this: Errors, other: Errors, path: unknown): void
}

/** For each recursive type, its verdicts by value. */
interface Memo { readonly seen: Readonly<Record<string, Map<unknown, unknown>>> }

interface Traversal {
  /** The union members that it is trying. Each stops at its first issue. */
  readonly branches: readonly unknown[]
  readonly _errors: Errors | undefined
  readonly errors: Errors
  readonly res: Memo | undefined
  readonly allowRes: Memo | undefined
  addError (this: Traversal, error: object): object
  fin (this: Traversal, onFail: unknown): unknown
}

/** The scope of a type. */
export interface Scope {
  type (definition: 'unknown'): {
    pipe (morph: (value: unknown, traversal: Traversal) => void): (value: unknown) => unknown
  }
}

const STEPS_PER_REPAIR = 1000

/** An app may have several copies of ArkType. */
const wrapped = new WeakSet<object>()

let isValidating = false

/** Returns a function like `validate` that stops at the issues that a reply can list. */
export function limitTraversals (scope: Scope, validate: Validate): Validate {
  scope.type('unknown').pipe((_value, traversal) => { wrapPrototypes(traversal) })(null)
  return (value) => {
    const outer = isValidating
    isValidating = true
    try {
      return validate(value)
    } finally {
      isValidating = outer
    }
  }
}

function wrapPrototypes (sample: Traversal): void {
  const traversal = ownerOf(sample, 'addError')
  if (wrapped.has(traversal)) return
  wrapped.add(traversal)
  stopAtMaxIssues(traversal, ownerOf(sample.errors, '_merge'))
  repairMemos(traversal)
}

function stopAtMaxIssues (traversal: Traversal, errors: Errors): void {
  const { addError, fin } = traversal
  const { _merge: merge } = errors

  Object.defineProperty(traversal, 'failFast', {
    get (this: Traversal) { return this.branches.length > 0 || isFull(this._errors) }
  })
  // Morphs go on after a failure. ArkType notices each by the count, so a repetition stands in.
  traversal.addError = function (error) {
    const isSurplus = this.branches.length === 0 && isFull(this._errors)
    return addError.call(this, isSurplus ? this.errors._[0] as object : error)
  }
  errors._merge = function (other, path) {
    if (isFull(this)) this._.push(this._[0] as object)
    else merge.call(this, other, path)
  }
  traversal.fin = function (onFail) {
    if (isFull(this._errors)) this.errors._.length = MAX_ISSUES
    return fin.call(this, onFail)
  }
}

function isFull (errors: Errors | undefined): boolean {
  return isValidating && errors !== undefined && errors._.length >= MAX_ISSUES
}

/**
 * ArkType adds each primitive to a memo, and deletes it again. In a large `Map`, V8 takes linear
 * time for a key that was deleted often, so many objects and then many equal numbers take minutes.
 */
function repairMemos (traversal: Traversal): void {
  // ArkType reads it at each step into a recursive type.
  const countErrors = Object.getOwnPropertyDescriptor(traversal, 'errN')?.get as () => number
  let steps = 0
  Object.defineProperty(traversal, 'errN', {
    get (this: Traversal) {
      if (isValidating && ++steps === STEPS_PER_REPAIR) {
        steps = 0
        const maps = [this.res, this.allowRes].flatMap((memo) => Object.values(memo?.seen ?? {}))
        maps.forEach(separatePrimitives)
      }
      return countErrors.call(this)
    }
  })
}

/** Primitives get a `Map` that stays small, because each is deleted again. */
function separatePrimitives (memo: Map<unknown, unknown>): void {
  if (Object.hasOwn(memo, 'set')) return
  const primitives = new Map<unknown, unknown>()
  const mapOf = (key: unknown): Map<unknown, unknown> => isObject(key) ? memo : primitives
  memo.get = (key) => Map.prototype.get.call(mapOf(key), key)
  memo.set = (key, value) => Map.prototype.set.call(mapOf(key), key, value)
  memo.delete = (key) => Map.prototype.delete.call(mapOf(key), key)
}

/** Returns the prototype that defines a method. */
function ownerOf<Instance extends object> (instance: Instance, method: keyof Instance): Instance {
  if (Object.hasOwn(instance, method)) return instance
  return ownerOf(Object.getPrototypeOf(instance) as Instance, method)
}
