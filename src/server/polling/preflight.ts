import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import { POLLING_TYPE } from '../../wire/polling.ts'

const FORBIDDEN = 403

/**
 * The headers in which proxies describe the original request: its host, its path, its scheme and
 * the client's address. The origin check and hooks trust them, because a page cannot set them on a
 * WebSocket. Some proxies treat `_` as `-`.
 */
const PROXY_HEADER = new RegExp([
  '^(x-)?forwarded(-|$)',
  '^x-(envoy-)?(original|rewrite)-(forwarded|host|path|proto|uri|url)',
  '^x-envoy-external-address$',
  '^x-(host|scheme|url-scheme|http-host-override)$',
  '(^|-)(real|client|connecting)-?ip(v6)?$',
  '^cloudfront-(forwarded|viewer)-',
  '^(cf-visitor|front-end-https)$'
].join('|'))

/** The preflights that `guardPreflight` has left to the app. */
const guarded = new WeakSet<IncomingMessage>()

/** True for the request with which a browser asks what a page of another origin may send. */
export function isPreflight ({ method, headers }: IncomingMessage): boolean {
  return method === 'OPTIONS' && headers['access-control-request-method'] !== undefined
}

/** Returns a view of a preflight as the polling request that may follow it, for `rewriteUrl`. */
export function asPollingRequest (preflight: IncomingMessage): IncomingMessage {
  return Object.create(preflight, {
    method: { value: 'POST' },
    headers: { value: { ...preflight.headers, accept: POLLING_TYPE } }
  }) as IncomingMessage
}

/**
 * Keeps a page from sending the headers of a proxy with `open`. Returns true if it has rejected the
 * preflight. All others are left to the app, whose CORS setup may allow tracing headers.
 *
 * The requested method does not matter, because a browser reuses the permission for a POST.
 */
export function guardPreflight (request: IncomingMessage, response: ServerResponse): boolean {
  if (admitsProxyHeader(request.headers['access-control-request-headers'])) {
    response.writeHead(FORBIDDEN, { 'content-type': 'text/plain', 'cache-control': 'no-store' })
    response.end('On a route with longPolling, a page may not set the headers of a proxy')
    return true
  }
  preventBroadCaching(response)
  guarded.add(request)
  return false
}

/** True for a preflight for a route with `longPolling`, once it has reached the app. */
export function isPollingPreflight (request: IncomingMessage): boolean {
  return guarded.has(request)
}

/** Checks a list of header names. */
function admitsProxyHeader (list: OutgoingHttpHeaders[string]): boolean {
  const names = String(list ?? '').toLowerCase().replaceAll('_', '-').split(',')
  return names.map((name) => name.trim()).some((name) => name === '*' || PROXY_HEADER.test(name))
}

/**
 * An app may allow more headers than the page has asked for, such as `*`. A browser that cached
 * this would then send any of them without another preflight.
 */
function preventBroadCaching (response: ServerResponse): void {
  const writeHead = response.writeHead.bind(response) as (...args: unknown[]) => ServerResponse
  response.writeHead = (status: number, ...rest: unknown[]) => {
    const last = rest.at(-1)
    if (typeof last === 'object' && last !== null && !Array.isArray(last)) {
      for (const [name, value] of Object.entries(last)) response.setHeader(name, value as string)
      rest.pop()
    }
    if (admitsProxyHeader(response.getHeader('access-control-allow-headers'))) {
      response.setHeader('access-control-max-age', '0')
    }
    return writeHead(status, ...rest)
  }
}
