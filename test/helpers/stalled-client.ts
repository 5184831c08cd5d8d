// Shared by the tests of the recipes that send as fast as their client reads.
import type { FastifyRequest } from 'fastify'
import { connect } from './client.ts'
import type { App, Teardown } from './server.ts'
import { turns, until } from './until.ts'

/** `ws.drained()` waits above half of `maxBufferedBytes`. */
const DRAINED_BYTES = 512 * 1024

/** More than the kernel and the send buffer hold together. */
export const FLOOD_BYTES = 32 * 1024 * 1024

export const isAuthorized = async ({ headers }: FastifyRequest) => headers.cookie === 'user=ann'

export function connectAsAnn (t: Teardown, url: string): ReturnType<typeof connect> {
  return connect(t, url, { headers: { cookie: 'user=ann' } })
}

/**
 * Waits until the only route has stopped sending, although its source has more data ready. Without
 * that condition, a slow source would look like a stall.
 */
export async function untilStalled (app: App, hasDataReady: () => boolean): Promise<void> {
  const bytesSent = () => Object.values(app.websock.stats().routes)[0]?.bytesSent ?? 0
  await until(async () => {
    if (!hasDataReady()) return false
    const before = bytesSent()
    for (let n = 0; n < 10; n++) await turns()
    return before > DRAINED_BYTES && bytesSent() === before
  }, 'a route that stops sending')
}
