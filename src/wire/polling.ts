/*
 * Long polling carries the frames of RFC 6455 in HTTP bodies. Every request is a POST to the URL of
 * the route. Its body is a command, which `send` follows with a line feed and bytes.
 *
 * | command                 | body of a 200 response                          |
 * | ----------------------- | ----------------------------------------------- |
 * | `probe`                 | empty                                           |
 * | `open <subprotocols>`   | `<token> <subprotocol>`                         |
 * | `poll <token> <offset>` | the server's bytes from that offset, maybe none |
 * | `send <token> <offset>` | empty                                           |
 *
 * Offsets count bytes from the start of the connection, so `poll` and `send` are safe to repeat.
 */

/**
 * The `Accept` header of every request, and the `Content-Type` of the responses. A response without
 * it comes from a proxy, from a route without long polling, or is a rejected `open`.
 */
export const POLLING_TYPE = 'application/x-websock-polling'

export const OK = 200
/** The connection has ended, or never existed. No other status ends a connection. */
export const GONE = 410
/** A limit is reached, or the server has paused reading. The client repeats the request. */
export const BUSY = 429

/** How long the server holds a `poll`. Many proxies end a request after 29 or 30 s. */
export const HOLD_MS = 20_000
/** How long a client waits for a response. */
export const RESPONSE_TIMEOUT_MS = 30_000
/** The most bytes in one `send`. A socket read has the same size, which `rateLimit` relies on. */
export const MAX_SEND_BYTES = 65_536
