import type { FastifyRequest } from 'fastify'

type Values = Record<string, unknown>

const LIMITS = new Set(['maximum', 'minimum', 'exclusiveMaximum', 'exclusiveMinimum'])

/**
 * Makes the limits of a number in the URL hold. Call it directly before Fastify's validation.
 *
 * Ajv coerces `1e999` to `Infinity`, and then skips the limits. If the largest finite number would
 * violate one, it takes that value's place, so that Fastify rejects the request as usual.
 */
export function exposeInfiniteNumbers (request: FastifyRequest): void {
  expose(request, 'params', request.params)
  expose(request, 'querystring', request.query)
}

function expose (request: FastifyRequest, part: 'params' | 'querystring', given: unknown): void {
  const validate = request.getValidationFunction(part)
  if (validate === undefined || !Object.values(given ?? {}).flat().some(isInfinite)) return
  // Only a synchronous validator of Ajv is known to have no side effects.
  if (!('schemaEnv' in validate) || '$async' in validate) return
  const entries = Object.entries(given as Values)
  const toFiniteValues = (): Values =>
    Object.fromEntries(entries.map(([key, value]) => [key, toFinite(value)]))
  if (validate(toFiniteValues())) return
  if (validate.errors?.some(({ keyword }) => LIMITS.has(keyword)) !== true) return
  Object.assign(given as Values, toFiniteValues())
}

function isInfinite (value: unknown): boolean {
  return typeof value === 'string' && Math.abs(Number(value)) === Infinity
}

function toFinite (value: unknown): unknown {
  if (Array.isArray(value)) return value.map(toFinite)
  return isInfinite(value) ? String(Math.sign(Number(value)) * Number.MAX_VALUE) : value
}
