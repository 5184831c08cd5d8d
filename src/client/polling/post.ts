import { POLLING_TYPE, RESPONSE_TIMEOUT_MS } from '../../wire/polling.ts'
import type { Endpoint } from './endpoint.ts'
import { encodeUtf8 } from './utf8.ts'

export interface PollingResponse {
  readonly status: number
  readonly body: Uint8Array
}

interface PostOptions {
  /** The bytes that follow the command. */
  readonly bytes?: Uint8Array | undefined
  readonly signal?: AbortSignal
  /** Lets the request outlive its page. */
  readonly keepalive?: boolean
  /** Called when any response begins, including a proxy's own. */
  readonly onHead?: (response: Response) => void
}

/**
 * Sends a command. Without headers of the application, that needs no CORS preflight. Resolves with
 * undefined unless the library's server has responded in full: on a network error, a timeout or a
 * proxy's own response.
 *
 * The body has no `Content-Type`, because a binary type would need a preflight. Firewalls with the
 * OWASP CRS 4 rules reject such a body.
 */
export async function post (
  { url, headers }: Endpoint,
  command: string,
  { bytes = new Uint8Array(), signal, keepalive = false, onHead }: PostOptions = {}
): Promise<PollingResponse | undefined> {
  const line = encodeUtf8(command)
  const body = new Uint8Array(line.length + bytes.length)
  body.set(line)
  body.set(bytes, line.length)

  const request = new AbortController()
  const abort = (): void => request.abort()
  const timer = setTimeout(abort, RESPONSE_TIMEOUT_MS)
  signal?.addEventListener('abort', abort)
  try {
    const response = await fetch(url, {
      method: 'POST',
      headers: { ...headers, accept: POLLING_TYPE },
      body,
      credentials: 'include',
      redirect: 'error',
      keepalive,
      signal: request.signal
    })
    onHead?.(response)
    if (response.headers.get('content-type')?.startsWith(POLLING_TYPE)) {
      return { status: response.status, body: new Uint8Array(await response.arrayBuffer()) }
    }
    await response.body?.cancel()
    return undefined
  } catch {
    return undefined
  } finally {
    clearTimeout(timer)
    signal?.removeEventListener('abort', abort)
  }
}
