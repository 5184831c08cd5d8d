import type { IncomingMessage } from 'node:http'
import type { FastifyInstance } from 'fastify'
import type { Config, HTTPVersion } from 'find-my-way'
import { findSymbol } from '../../upgrade/read-symbol.ts'
import { wrapMethod } from './method-wrapper.ts'
import { readServerOptions } from './servers.ts'

type RouterOptions = Config<HTTPVersion.V1>
type Strategies = NonNullable<RouterOptions['constraints']>

const BUILT_IN_CONSTRAINTS = ['host', 'version']

/** What a second router needs to agree with Fastify's. */
export interface RouterSetup {
  /** Its `constraints` has only the synchronous strategies, under the keys that the app chose. */
  readonly options: RouterOptions & { readonly constraints: Strategies }
  /** The names of the constraints that the second router evaluates. Others match any value. */
  readonly evaluated: ReadonlySet<string>
  /** True if a route of any method has the built-in `version` constraint. */
  readonly usesBuiltInVersion: boolean
  readonly rewriteUrl: ((request: IncomingMessage) => unknown) | undefined
}

/**
 * Reads the setup of Fastify's router. `replaced` is the result of `watchReplacedConstraints`.
 *
 * An asynchronous strategy cannot be evaluated, because an upgrade is assigned synchronously. Nor
 * is one of `addConstraintStrategy`: it may redeem a ticket, or expect what only the app's own
 * requests have.
 */
export function readRouterSetup (
  instance: FastifyInstance, replaced: ReadonlySet<string>
): RouterSetup {
  // `initialConfig` lacks `rewriteUrl`, and its copies of the strategies have lost their methods.
  const given = readServerOptions(instance)
  const { initialConfig } = instance
  const options = given?.routerOptions ?? { ...initialConfig, ...initialConfig.routerOptions }
  const strategies = Object.entries((given?.routerOptions?.constraints ?? {}) as Strategies)
  // find-my-way recognizes an asynchronous strategy by its third parameter.
  const synchronous = strategies.filter(([, { deriveConstraint }]) => deriveConstraint.length !== 3)
  const custom = new Set([...replaced, ...strategies.map(([, { name }]) => name)])
  const builtInInUse = BUILT_IN_CONSTRAINTS
    .filter((name) => !custom.has(name) && instance.hasConstraintStrategy(name))
  return {
    options: { ...options as RouterOptions, constraints: Object.fromEntries(synchronous) },
    evaluated: new Set([...builtInInUse, ...synchronous.map(([, { name }]) => name)]),
    usesBuiltInVersion: builtInInUse.includes('version'),
    rewriteUrl: given?.rewriteUrl ? given.rewriteUrl.bind(rootOf(instance)) : undefined
  }
}

/** A child context inherits from its parent, and only the root has the options as its own. */
function rootOf (instance: FastifyInstance): FastifyInstance {
  return findSymbol(instance, 'fastify.options') === undefined
    ? rootOf(Object.getPrototypeOf(instance) as FastifyInstance)
    : instance
}

/** Returns a set that collects the built-in constraints whose strategies the app replaces. */
export function watchReplacedConstraints (instance: FastifyInstance): ReadonlySet<string> {
  // The app may have been created, and have added strategies, before this library was imported.
  const replaced = new Set(BUILT_IN_CONSTRAINTS.filter((name) => isReplaced(instance, name)))
  wrapMethod(instance, 'addConstraintStrategy', (context, [strategy]) => {
    const name = (strategy as { name?: string } | undefined)?.name ?? ''
    // Fastify rejects the strategy if its name is in use.
    if (BUILT_IN_CONSTRAINTS.includes(name) && !context.hasConstraintStrategy(name)) {
      replaced.add(name)
    }
  })
  return replaced
}

/**
 * `hasConstraintStrategy` is true both for a replaced strategy and for a built-in one that a route
 * uses. Only the error for another strategy of that name tells them apart.
 */
function isReplaced (instance: FastifyInstance, name: string): boolean {
  if (!instance.hasConstraintStrategy(name)) return false
  // The router writes into a strategy before it adds it, so it can never add a frozen one.
  const duplicate = Object.freeze({ name, storage () {}, deriveConstraint () {} })
  try {
    instance.addConstraintStrategy(duplicate as never)
    return false
  } catch (error) {
    return (error as Error).message.includes('custom constraint')
  }
}
