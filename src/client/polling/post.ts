import { POLLING_TYPE, RESPONSE_TIMEOUT_MS } from '../../wire/polling.ts'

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
}

/**
 * Sends a command, in a request that needs no CORS preflight. Resolves with undefined unless the
 * library's server has responded in full: on a network error, a timeout or a proxy's own response.
 */
export async function post (
  url: string,
  command: string,
  { bytes = new Uint8Array(), signal, keepalive = false }: PostOptions = {}
): Promise<PollingResponse | undefined> {
  const line = new TextEncoder().encode(command)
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
      headers: { accept: POLLING_TYPE },
      body,
      credentials: 'include',
      redirect: 'error',
      keepalive,
      signal: request.signal
    })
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

export function toHttpUrl (url: string | URL): string {
  return String(url).replace(/^ws(s?:)/i, 'http$1')
}

/** The query may hold credentials, which need not reach an access log with every request. */
export function withoutQuery (url: string): string {
  return url.replace(/\?.*/s, '')
}
