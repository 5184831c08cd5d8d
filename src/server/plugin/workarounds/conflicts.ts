import type { FastifyInstance } from 'fastify'
import { FST_WEBSOCK_FOREIGN_PLUGIN } from '../../errors.ts'
import { wrapMethod } from './method-wrapper.ts'

const NAME = '@fastify/websocket'
const kMeta = Symbol.for('plugin-meta')

/**
 * Throws FST_WEBSOCK_FOREIGN_PLUGIN if @fastify/websocket is registered, in any context, more often
 * than the `own` times that this plugin registered it. Every registration handles all upgrades of
 * the server, so the wrong one might respond first.
 */
export function assertNoConflict (instance: FastifyInstance, own: 0 | 1): void {
  // `printPlugins` is the only public view of contexts that are not parents of this one.
  const lines = instance
    .printPlugins()
    .split('\n')
    .filter((line) => /[─┬] @fastify\/websocket(-auto-\d+)? /.test(line))
  if (lines.length > own) throw new FST_WEBSOCK_FOREIGN_PLUGIN()
}

/**
 * Makes `register` reject @fastify/websocket in this context and its children. Otherwise that
 * plugin would throw an uncatchable error and crash the process.
 */
export function checkLaterRegistrations (instance: FastifyInstance): void {
  wrapMethod(instance, 'register', (_context, [plugin]) => {
    if (nameOf(plugin) === NAME) throw new FST_WEBSOCK_FOREIGN_PLUGIN()
  })
}

/** The name that fastify-plugin set on a plugin or on the default export of a module. */
function nameOf (plugin: unknown): string | undefined {
  const { default: inner = plugin } = (plugin ?? {}) as { default?: unknown }
  return (inner as { [kMeta]?: { name?: string } } | undefined)?.[kMeta]?.name
}
