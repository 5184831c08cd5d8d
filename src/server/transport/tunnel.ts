import { Duplex } from 'node:stream'

/**
 * What a tunnel may buffer in addition to `maxBufferedBytes`. It is the size to which Linux lets
 * the send buffer of a TCP socket grow (`net.ipv4.tcp_wmem`), so both survive the same burst.
 */
export const TUNNEL_BUFFER_BYTES = 4 * 1024 * 1024

/**
 * A stream to a peer across a network that is not a socket, and so has no kernel buffers. Its
 * `write` must not run application code.
 */
export abstract class Tunnel extends Duplex {
  /** Set by the transport, so that the tunnel can limit what its connection keeps in memory. */
  user: { readonly retainedBytes: number } | undefined
}
