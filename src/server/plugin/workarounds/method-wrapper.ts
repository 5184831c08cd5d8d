import type { FastifyInstance } from 'fastify'

type Method = (this: FastifyInstance, ...args: unknown[]) => unknown

/**
 * Calls `before` ahead of each call of a method of the instance and its children. `before` may
 * throw, and may replace items of `args`. Does nothing if the method does not exist.
 *
 * Every Fastify method that this library patches goes through this file. src/WORKAROUNDS.md lists
 * them, with the reasons.
 */
export function wrapMethod (
  instance: FastifyInstance,
  name: string,
  before: (context: FastifyInstance, args: unknown[]) => void
): void {
  surroundMethod(instance, name, (context, args, original) => {
    before(context, args)
    return original.apply(context, args)
  })
}

/** Like `wrapMethod`, but `around` calls the original method itself, and returns its result. */
export function surroundMethod (
  instance: FastifyInstance,
  name: string,
  around: (context: FastifyInstance, args: unknown[], original: Method) => unknown
): void {
  const methods = instance as unknown as Record<string, Method | undefined>
  const original = methods[name]
  if (original === undefined) return
  methods[name] = function (...args) { return around(this, args, original) }
}
