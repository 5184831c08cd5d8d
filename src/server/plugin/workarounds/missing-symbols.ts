import type { FastifyInstance } from 'fastify'
import { readSymbol } from '../../upgrade/read-symbol.ts'

/** The private symbols of Fastify whose loss would otherwise go unnoticed, with its effect. */
const CONSEQUENCES = {
  'fastify.hooks':
    'a client can still get the 101 after it was rejected by an onRequest hook that was added ' +
    'before this plugin and does not return its reply, and a check in the wrong place does not ' +
    'fail the startup',
  'fastify.options':
    'messages ignore `ajv` and `serializerOpts`, and long polling and upgrades beside another ' +
    'listener ignore `rewriteUrl` and custom constraints'
}

/** Logs one warning if this version of Fastify has renamed or removed any of those symbols. */
export function warnOfMissingSymbols (instance: FastifyInstance): void {
  const problems = Object.entries(CONSEQUENCES)
    .filter(([symbol]) => readSymbol(instance, symbol) === undefined)
    .map(([symbol, consequence]) => `Without the symbol \`${symbol}\`, ${consequence}.`)
  if (problems.length === 0) return
  instance.log.warn(
    `Fastify ${instance.version} lacks internals that fastify-websock relies on: ` +
    `update fastify-websock, or use an earlier Fastify. ${problems.join(' ')}`
  )
}
