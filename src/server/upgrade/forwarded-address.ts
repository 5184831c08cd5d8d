import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { FastifyRequest } from 'fastify'

/** Enough for an IPv6 address with a zone and a port. A header can hold any text. */
const MAX_ADDRESS_LENGTH = 64

/**
 * Returns `request.ip` if it is not the address of the connection's socket, as behind a trusted
 * proxy or with long polling. A direct WebSocket therefore keeps no copy of its address.
 */
export function findForwardedAddress (request: FastifyRequest, socket: Duplex): string | undefined {
  try {
    const ip: unknown = request.ip
    const isAddress = typeof ip === 'string' && ip.length <= MAX_ADDRESS_LENGTH
    return isAddress && ip !== (socket as Partial<Socket>).remoteAddress ? ip : undefined
  } catch {
    // It runs the app's `trustProxy` function, and an injected request may have no socket. The
    // address only divides the reserves fairly, which is no reason to reject a client.
    return undefined
  }
}
