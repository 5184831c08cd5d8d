import { compactIntegerKeys } from '../../../wire/integer-keys.ts'
import { isObject } from '../../../wire/objects.ts'
import { replaceFunction } from '../callbacks.ts'
import { MAX_ISSUES, type Budget } from '../limits/budget.ts'
import type { Result, Validate } from '../standard-schema.ts'
import { pendingOf, readsOf } from './cost.ts'
import { isPart, type Config, type Dataset, type Issue, type Part, type Run } from './parts.ts'

/*
 * Limits what one validation costs. `~run` of containers and unions is wrapped in place, and passes
 * a `Scope` down as valibot's config. The app's own parses have no such config, and run as before.
 */

const CONTAINER =
  /^(array|map|set|record|check_items|(loose_|strict_)?(object|tuple)(_with_rest)?)$/
/** These run several schemas on one value. */
const FORK = /^(union|variant|intersect)$/
/** The results of these can have the keys that a client has chosen. */
const OPEN = /^(record|loose_object|object_with_rest|intersect)$/
/** The properties that hold the schema of a collection's items. */
const ITEMS = ['item', 'rest', 'key', 'value']

/** The type of the issue that marks a part as not validated. No reply lists it. */
const SKIPPED = 'websock_skipped'

/** What a scope needs to know of its schema. */
interface Traits {
  readonly isFork: boolean
  readonly isIntersection: boolean
  /** A union reports no issues of a member with a wrong type, unless that is its only member. */
  readonly hidesMembers: boolean
  /** An async container starts all its children before it looks at the first result. */
  readonly holdsResults: boolean
  readonly hasIntegerKeys: boolean
}

const wrappers = new WeakSet<Run>()

/** Passes the budget to the root's `~run`, which valibot calls with the app's global config. */
let starting: { readonly budget: Budget | undefined } | undefined

/** Validates with a root that `meterEntry` has wrapped. Without a budget, no verdict changes. */
export function validateMetered (
  validate: Validate, value: unknown, budget: Budget | undefined
): ReturnType<Validate> {
  starting = { budget }
  try {
    const result = validate(value) as Dataset | Promise<Dataset>
    return result instanceof Promise
      ? result.then((dataset) => toResult(dataset, budget))
      : toResult(result, budget)
  } finally {
    starting = undefined
  }
}

function toResult (dataset: Dataset, budget: Budget | undefined): Result {
  // A fallback may have replaced what was skipped.
  if (budget?.refusal !== undefined) return { issues: [{ message: budget.refusal }] }
  if (dataset.issues === undefined) return dataset
  return { issues: withoutSkipped(dataset.issues) }
}

function withoutSkipped (issues: readonly Issue[]): Issue[] {
  return issues.filter(({ type }) => type !== SKIPPED)
}

/** Wraps a container or a union. */
export function meter (part: Part): void {
  if (!isMetered(part)) return
  const { type, options = [], entries = {} } = part
  const isFork = FORK.test(type)
  const traits: Traits = {
    isFork,
    isIntersection: type === 'intersect',
    hidesMembers: type === 'union' && options.length > 1,
    holdsResults: part.async && !isFork,
    hasIntegerKeys: OPEN.test(type) || /^\d/.test(Object.keys(entries)[0] ?? '')
  }
  wrapRun(part, (run) => function (dataset, config) {
    const scope = enter(this, traits, dataset, config)
    if (scope === undefined) return run.call(this, dataset, config)
    return scope.budget?.refusal === undefined
      ? scope.leave(this, run.call(this, dataset, scope))
      : markSkipped(dataset)
  })
  if (traits.hidesMembers) {
    replaceFunction(part, 'message', (message: (issue: Issue) => string) => (issue) =>
      message({ ...issue, issues: issue.issues && withoutSkipped(issue.issues) }))
  }
  // The target of a `lazy` is an entry already, and a second wrapper would take stack.
  const items = ITEMS.map((key) => part[key]).filter(isPart)
  for (const item of items) if (item.type !== 'lazy') meterEntry(item)
}

/** Wraps a root, which starts the first scope, or an item, which restores its collection's. */
export function meterEntry (part: Part): void {
  if (isMetered(part)) return
  wrapRun(part, (run) => function (dataset, config) {
    return run.call(this, dataset, scopeOf(config) ?? config)
  })
}

/** What `v.cache` stores for a message above its budget would reject the next valid message. */
export function meterCache (part: Part): void {
  const { cache } = part
  if (cache === undefined) return
  replaceFunction<Run>(part, '~run', (run) => function (dataset, config) {
    const scope = scopeOf(config)
    const finish = (result: Dataset): Dataset => {
      if (scope?.budget?.refusal !== undefined) cache.clear()
      return result
    }
    const result = run.call(this, dataset, scope ?? config)
    return result instanceof Promise ? result.then(finish) : finish(result)
  })
}

function isMetered (part: Part): boolean {
  // A pipe has the type of its first schema.
  return !('pipe' in part) && (CONTAINER.test(part.type) || FORK.test(part.type))
}

function wrapRun (part: Part, wrap: (run: Run) => Run): void {
  // `pick` and the like copy the wrapper.
  if (wrappers.has(part['~run'])) return
  const wrapper = wrap(part['~run'])
  wrappers.add(wrapper)
  Reflect.set(part, '~run', wrapper)
}

function enter (part: Part, traits: Traits, dataset: Dataset, config: Config): Scope | undefined {
  const parent = scopeOf(config)
  if (parent === undefined) return undefined
  if (traits.holdsResults) parent.budget?.spendPending(pendingOf(part, dataset.value))
  if (parent.isMerged && !traits.isFork) parent.budget?.spendCopy(dataset.value)
  return new Scope(parent, parent.budget, parent, traits, dataset)
}

/** Returns undefined in a parse of the app. */
function scopeOf (config: Config): Scope | undefined {
  if (config instanceof Scope) return config
  if ('alwaysAborts' in config) return restore(config)
  if (starting === undefined) return undefined
  const { budget } = starting
  starting = undefined
  return new Scope(config, budget, undefined, ROOT, { value: undefined })
}

/** `v.message` and `v.config` pass a copy of the scope to a container that we cannot reach. */
function restore (copy: Config): Scope {
  if (copy.abortEarly !== undefined) Reflect.set(copy, 'alwaysAborts', copy.abortEarly)
  Reflect.deleteProperty(copy, 'abortEarly')
  return Object.setPrototypeOf(copy, Scope.prototype) as Scope
}

const ROOT: Traits = {
  isFork: false,
  isIntersection: false,
  hidesMembers: false,
  holdsResults: false,
  hasIntegerKeys: false
}

/** One run of a container or a union. It has no private members, which a copy would lack. */
class Scope implements Config {
  readonly budget: Budget | undefined
  readonly parent: Scope | undefined
  readonly traits: Traits
  readonly dataset: Dataset
  readonly lang: unknown
  readonly message: unknown
  readonly abortPipeEarly: unknown
  /** The app's own `abortEarly`. */
  readonly alwaysAborts: boolean
  /** True inside a union that hides its members. */
  readonly isHidden: boolean
  /** True inside an intersection. */
  readonly isMerged: boolean
  /** The number of forks around it, including itself. */
  readonly forks: number
  readonly input: unknown

  constructor (
    config: Config,
    budget: Budget | undefined,
    parent: Scope | undefined,
    traits: Traits,
    dataset: Dataset
  ) {
    this.budget = budget
    this.parent = parent
    this.traits = traits
    this.dataset = dataset
    this.lang = config.lang
    this.message = config.message
    this.abortPipeEarly = config.abortPipeEarly
    this.alwaysAborts = parent?.alwaysAborts ?? config.abortEarly === true
    this.isHidden = traits.hidesMembers || parent?.isHidden === true
    this.isMerged = traits.isIntersection || parent?.isMerged === true
    this.forks = (parent?.forks ?? 0) + (traits.isFork ? 1 : 0)
    this.input = dataset.value
  }

  /** valibot reads this when it creates an issue, and when a container has taken a child's. */
  get abortEarly (): boolean {
    if (this.traits.holdsResults) this.budget?.spendPending()
    return this.alwaysAborts || this.isDone()
  }

  /** True if further issues could not change the reply. */
  isDone (): boolean {
    const { issues } = this.dataset
    if (issues === undefined) return false
    if (issues.length >= MAX_ISSUES || this.budget?.refusal !== undefined) return true
    const last = issues.at(-1)
    return this.isHidden && last?.kind === 'schema' && last.isTyped !== true
  }

  leave (part: Part, result: Dataset | Promise<Dataset>): Dataset | Promise<Dataset> {
    if (result instanceof Promise) return result.then((dataset) => this.leave(part, dataset))
    const { traits, budget, input } = this
    const { value } = this.dataset
    // A union, and a container that rejects the type of a value, leave it as it is.
    if (value !== input && isObject(value)) {
      if (traits.hasIntegerKeys) compactIntegerKeys(value)
      if (this.forks > 1 && !traits.isFork) budget?.spendReads(readsOf(part, input, this.dataset))
    }
    if (traits.isIntersection && budget !== undefined) {
      budget.spendMerge(value, this.parent?.isMerged === true)
      // Or each intersection above would still merge it.
      if (budget.refusal !== undefined) markSkipped(result)
    }
    if (result.issues !== undefined) this.trimIssues(part, result, result.issues)
    return result
  }

  trimIssues (part: Part, result: Dataset, issues: Issue[]): void {
    if (part.type === 'union') {
      // They would keep every failed attempt below in memory.
      for (const issue of issues) {
        if (issue.issues === undefined) continue
        issue.issues = undefined
        issue.isTyped = result.typed
      }
    } else if (this.isDone()) {
      if (issues.length > MAX_ISSUES) issues.length = MAX_ISSUES
      markSkipped(result)
    }
    if (this.parent?.traits.holdsResults === true) this.budget?.spendPending(issues.length)
  }
}

/** Adds an issue without a path, or a `partialCheck` would take the skipped fields for valid. */
function markSkipped (dataset: Dataset): Dataset {
  dataset.typed = false
  dataset.issues ??= []
  dataset.issues.push({ kind: 'schema', type: SKIPPED, message: 'was not validated' })
  return dataset
}
