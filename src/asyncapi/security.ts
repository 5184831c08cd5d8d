import type { FastifySchema } from 'fastify'
import type { AsyncApiOptions } from './options.ts'
import type { AsyncApiOperation, AsyncApiSecurityScheme, Reference } from './types.ts'

type Requirements = NonNullable<FastifySchema['security']>
type Schemes = NonNullable<AsyncApiOptions['securitySchemes']>

/** The scheme of `ws.authenticate`, which needs no declaration. The console knows its name. */
const LOGIN = 'websockAuth'
const LOGIN_SCHEME: AsyncApiSecurityScheme = {
  type: 'httpApiKey',
  in: 'header',
  name: 'Sec-WebSocket-Protocol',
  description: 'Offer the subprotocols `websock-user.<id>` and `websock-token.<token>`, each ' +
    'percent-encoded. With a session cookie, offer only the user. Outside a browser, ' +
    '`Authorization: Bearer <token>` can replace both. The server closes with 4401 for a wrong ' +
    'credential, and with 3000 when the login expires.'
}

/** Adds the scheme of `ws.authenticate` to those of the app, if one of `requirements` names it. */
export function withLoginScheme (
  schemes: Schemes | undefined, requirements: Requirements = []
): Schemes | undefined {
  const isUsed = requirements.some((requirement) => Object.hasOwn(requirement, LOGIN))
  return isUsed ? { [LOGIN]: LOGIN_SCHEME, ...schemes } : schemes
}

/**
 * Describes the security of an operation. In AsyncAPI any one listed scheme is sufficient, so all
 * schemes are listed, and the description says what the list cannot express.
 */
export function describeSecurity (
  requirements: Requirements = [], schemes: Schemes = {}
): Pick<AsyncApiOperation, 'security' | 'description'> {
  const listed = new Map<string, AsyncApiSecurityScheme | Reference>()
  let hasRoles = false
  for (const [name, scopes] of requirements.flatMap((requirement) => Object.entries(requirement))) {
    const scheme = findScheme(name, schemes)
    const hasScopes = scopes.length > 0 && allowsScopes(scheme)
    hasRoles ||= scopes.length > 0 && !hasScopes
    const entry = hasScopes
      ? { ...scheme, scopes }
      : { $ref: `#/components/securitySchemes/${name}` }
    listed.set(JSON.stringify(entry), entry)
  }
  if (listed.size === 0) return {}
  const description = explain(requirements, hasRoles)
  return { ...(description !== '' && { description }), security: [...listed.values()] }
}

function findScheme (name: string, schemes: Schemes): AsyncApiSecurityScheme {
  if (Object.hasOwn(schemes, name)) return schemes[name] as AsyncApiSecurityScheme
  throw new TypeError(
    `\`schema.security\` uses the unknown scheme ${name}: add it to \`securitySchemes\``
  )
}

/** For any other scheme, OpenAPI reads the array as role names, and AsyncAPI has no field. */
function allowsScopes ({ type }: AsyncApiSecurityScheme): boolean {
  return type === 'oauth2' || type === 'openIdConnect'
}

/** States which schemes are required together, their roles, and whether a client may use none. */
function explain (requirements: Requirements, hasRoles: boolean): string {
  const alternatives = requirements.filter((requirement) => Object.keys(requirement).length > 0)
  const together = alternatives
    .map((requirement) => Object.keys(requirement))
    .filter((names) => names.length > 1)
  const sentences: string[] = []
  if (together.length > 0) sentences.push(`Needed together: ${joinAlternatives(together)}.`)
  if (hasRoles) sentences.push(`Accepted: ${joinAlternatives(alternatives.map(nameWithRoles))}.`)
  if (alternatives.length < requirements.length) sentences.push('Authentication is optional.')
  return sentences.join(' ')
}

function joinAlternatives (alternatives: readonly string[][]): string {
  return alternatives.map((names) => names.join(' and ')).join('; or ')
}

/** Fastify does not validate `schema.security`, so one role may also come as a string. */
function nameWithRoles (requirement: Requirements[number]): string[] {
  return Object.entries(requirement)
    .map(([name, roles]) => roles.length > 0 ? `${name} (${[roles].flat().join(', ')})` : name)
}
