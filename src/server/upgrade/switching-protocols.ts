import { hash } from 'node:crypto'
import { validateHeaderName, validateHeaderValue } from 'node:http'
import type { FastifyReply } from 'fastify'
import type { Negotiated } from './handshake.ts'
import type { Upgrade } from './upgrade.ts'

/** The constant that is hashed with the key of the client (RFC 6455 §1.3). */
const GUID = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11'

/**
 * Sends the 101 Switching Protocols response (RFC 6455 §4.2.2), including the `headerLines` that
 * hooks have set. If the client has disconnected, destroys the socket and returns false.
 *
 * The caller must create the connection in the same tick, or incoming bytes are lost.
 */
export function switchProtocols (
  upgrade: Upgrade,
  { subprotocol, deflate }: Negotiated,
  headerLines: readonly string[]
): boolean {
  const { socket, head, headers } = upgrade
  if (!socket.readable || !socket.writable) {
    socket.destroy()
    return false
  }
  const lines = [
    'HTTP/1.1 101 Switching Protocols',
    'Upgrade: websocket',
    'Connection: Upgrade',
    `Sec-WebSocket-Accept: ${acceptKey(headers['sec-websocket-key'])}`
  ]
  if (subprotocol !== null) lines.push(`Sec-WebSocket-Protocol: ${subprotocol}`)
  if (deflate !== undefined) lines.push(`Sec-WebSocket-Extensions: ${deflate.header}`)
  lines.push(...headerLines, '\r\n')
  // Header values are latin1, as Node writes them (RFC 9110 §5.5).
  socket.write(Buffer.from(lines.join('\r\n'), 'latin1'))
  upgrade.accept()
  if (head.length > 0) socket.unshift(head)
  return true
}

/** Computes the Sec-WebSocket-Accept header (RFC 6455 §4.2.2, step 5.4). */
function acceptKey (key: string | undefined): string {
  return hash('sha1', `${key ?? ''}${GUID}`, 'base64')
}

// Headers that hooks cannot set on the 101: hop-by-hop headers (RFC 9110 §7.6.1), those of the
// handshake itself, and those that describe a body.
const NOT_ON_101 = new RegExp(`^(${[
  'connection', 'keep-alive', 'proxy-connection', 'te', 'trailer', 'transfer-encoding', 'upgrade',
  'content-(type|length|encoding|language|location|range)', 'sec-websocket-.*'
].join('|')})$`, 'i')

/**
 * Formats the headers that were set on `reply` or `reply.raw`, one per line. Throws for an invalid
 * name or value, such as a value with a line break.
 */
export function toHeaderLines (reply: FastifyReply): string[] {
  const lines: string[] = []
  const headers = reply.getHeaders()
  for (const name of Object.keys(headers)) {
    const value = headers[name]
    if (value === undefined || NOT_ON_101.test(name)) continue
    validateHeaderName(name)
    for (const item of Array.isArray(value) ? value : [value]) {
      validateHeaderValue(name, String(item))
      lines.push(`${name}: ${String(item)}`)
    }
  }
  return lines
}
