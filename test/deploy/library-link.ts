// Runs in Node and in a page, so it imports nothing of Node.
import { connect, createApi, type ClientOptions } from '../../src/client/index.ts'
import type { Contract } from './node.ts'
import type { Link } from './traffic.ts'

const SYNC_TIMEOUT_MS = 120_000

export type LibraryLinkOptions = ClientOptions<Contract, 'event', 'ref'> & {
  /** The `timeoutMs` of each call. */
  readonly callTimeoutMs?: number
}

/** Connects with the library's client. */
export function openLibraryLink (url: string, options: LibraryLinkOptions): Link {
  const { callTimeoutMs: timeoutMs, ...clientOptions } = options
  const client = connect<Contract>(url, clientOptions)
  const api = createApi(client)
  return {
    isOpen: () => client.getSnapshot().status === 'open',
    send: (message) => client.send(message),
    call: (message) => api.save(message, timeoutMs === undefined ? {} : { timeoutMs }),
    sync: () => api.sync(undefined, { timeoutMs: SYNC_TIMEOUT_MS }),
    close: () => client.close()
  }
}
