import type { FastifyRequest } from 'fastify'

/**
 * Which web origins may connect. This protects against cross-site WebSocket hijacking. A request
 * without an Origin header, as non-browser clients send, always passes.
 *
 * - `true`: the origin's host must equal `request.hostname`, which respects `trustProxy`.
 * - An array of origins, each with or without a port. `//example.com` matches any scheme, and
 *   `//*.example.com` the domain and all its subdomains. List other origins exactly as the client
 *   sends them: `null`, `file://` or `app://MyApp`.
 * - A function that receives each origin, and allows it by returning `true`.
 * - `false`: any origin may connect.
 *
 * The forms follow Phoenix's `check_origin`.
 *
 * @example
 * await app.register(websock, { checkOrigin: ['https://example.com', '//*.example.org'] })
 */
export type CheckOrigin =
  | boolean
  | readonly string[]
  | ((origin: string, request: FastifyRequest) => boolean | Promise<boolean>)

export interface AllowedOrigin {
  /** The scheme with its colon, as in `URL`. Undefined matches any scheme. */
  readonly protocol: string | undefined
  readonly hostname: string
  /** Undefined matches any port. */
  readonly port: string | undefined
  readonly subdomains: boolean
}

export const DEFAULT_PORTS: Readonly<Record<string, string | undefined>> = {
  'http:': '80',
  'https:': '443',
  'ws:': '80',
  'wss:': '443'
}

/** Returns true if the string is a valid entry of a `checkOrigin` array. */
export function isOriginEntry (entry: string): boolean {
  return OPAQUE.test(entry) || parseAllowedOrigin(entry) !== undefined
}

/** Matches origins without a host: `null`, or a non-web scheme alone, such as `file://`. */
export const OPAQUE = /^(null|(?!https?:|wss?:)[a-z][a-z0-9+.-]*:\/\/)$/i

/** Parses an entry of a `checkOrigin` array. Returns undefined if it is invalid. */
export function parseAllowedOrigin (entry: string): AllowedOrigin | undefined {
  const [, protocol, wildcard, rest] =
    /^([a-z][a-z0-9+.-]*:)?\/\/(\*\.)?([^/?#@*]+)$/i.exec(entry) ?? []
  if (rest === undefined) return undefined
  const url = parseUrl(`http://${rest}`)
  if (url === undefined) return undefined
  const scheme = protocol?.toLowerCase()
  // Read the port from the entry, because `URL` drops port 80 as the default of http.
  const port =
    /:(\d+)$/.exec(rest)?.[1] ?? (scheme === undefined ? undefined : DEFAULT_PORTS[scheme])
  return { protocol: scheme, hostname: url.hostname, port, subdomains: wildcard !== undefined }
}

/**
 * Parses an origin: a scheme, host and port, and nothing else (RFC 6454 §6.2). Returns undefined
 * for anything else, including `null`.
 */
export function parseUrl (text: string): URL | undefined {
  if (!URL.canParse(text)) return undefined
  const url = new URL(text)
  const hasNoPath = url.pathname === '/' || url.pathname === ''
  const hasNoCredentials = url.username === '' && url.password === ''
  const hasNoSuffix = url.search === '' && url.hash === ''
  return url.hostname !== '' && hasNoPath && hasNoCredentials && hasNoSuffix ? url : undefined
}
