import { percentDecode } from './utf8.ts'

/** The options of `withPolling` and `PollingWebSocket`. */
export interface PollingOptions {
  /**
   * Headers for every HTTP request, such as `authorization`. Each attempt reads the object again.
   * They are not passed to the WebSocket class, and `accept` cannot be replaced.
   *
   * Credentials in the URL are sent as Basic authentication, unless this has `authorization`.
   */
  readonly headers?: Readonly<Record<string, string>> | undefined
}

/** Where the requests of one attempt go. The names of the headers are in lower case. */
export interface Endpoint {
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
}

/** The `URL` class of React Native cannot parse these. */
const CREDENTIALS = /^(https?:\/\/)([^/\\?#]*)@/i
/** RFC 9110 §5.1 and §5.5. */
const HEADER_NAME = /^[\w!#$%&'*+.^`|~-]+$/
const HEADER_VALUE = /^[\t -~\x80-\xff]*$/
/** With one of these, every `fetch` would fail. */
const TRANSPORT_HEADER =
  /^(connection|content-length|expect|keep-alive|transfer-encoding|upgrade)$/i
const BASE64_DIGITS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/'

/** Moves the credentials of a URL into a header, as a WebSocket does. `fetch` rejects them. */
export function buildEndpoint (url: string | URL, options: PollingOptions | undefined): Endpoint {
  const httpUrl = String(url).replace(/^ws(s?:)/i, 'http$1')
  const credentials = CREDENTIALS.exec(httpUrl)?.[2]
  return {
    url: httpUrl.replace(CREDENTIALS, '$1'),
    headers: {
      ...credentials && { authorization: toBasicAuthorization(credentials) },
      ...resolveHeaders(options)
    }
  }
}

/** The query may hold credentials, which need not reach an access log with every request. */
export function withoutQuery (endpoint: Endpoint): Endpoint {
  return { ...endpoint, url: endpoint.url.replace(/\?.*/s, '') }
}

/** Throws for invalid headers, because `fetch` would report them like a network error. */
export function resolveHeaders (options: PollingOptions | undefined): Endpoint['headers'] {
  const headers: unknown = options?.headers ?? {}
  if (typeof headers !== 'object' || Symbol.iterator in (headers as object)) {
    throw new TypeError('The headers for long polling must be a plain object')
  }
  return Object.fromEntries(Object.entries(headers as object).map(([name, value]) => {
    if (!HEADER_NAME.test(name) || TRANSPORT_HEADER.test(name)) {
      throw new TypeError(`Long polling cannot send a header named "${name}". Remove it`)
    }
    if (typeof value !== 'string' || !HEADER_VALUE.test(value)) {
      throw new TypeError(`The header "${name}" must be a string of printable Latin-1 characters`)
    }
    return [name.toLowerCase(), value]
  }))
}

/** RFC 7617. */
function toBasicAuthorization (credentials: string): string {
  const pair = credentials.includes(':') ? credentials : `${credentials}:`
  return `Basic ${toBase64(percentDecode(pair))}`
}

/** React Native has no `btoa` before 0.74. */
function toBase64 (bytes: Uint8Array): string {
  const bits = Array.from(bytes, (byte) => byte.toString(2).padStart(8, '0')).join('')
  const digits = bits.replace(/.{1,6}/g, (group) =>
    BASE64_DIGITS.charAt(parseInt(group.padEnd(6, '0'), 2)))
  return digits.padEnd(4 * Math.ceil(digits.length / 4), '=')
}
