/**
 * A complete text or binary message, not decoded. A route without a `receive` schema receives
 * messages in this form, and a route without a `send` schema may send them.
 */
export type RawMessage =
  | { readonly opcode: 'text', readonly data: string }
  | { readonly opcode: 'binary', readonly data: Uint8Array }

/**
 * A ping or pong received from the peer (RFC 6455 §5.5.2, §5.5.3). `data` holds 0 to 125 bytes and
 * is never null.
 */
export interface ControlFrame {
  /** Whether the frame is a ping or a pong. */
  readonly opcode: 'ping' | 'pong'
  /** The payload, at most 125 bytes. */
  readonly data: Uint8Array
}

/** An encoded message or a ping, ready to be sent. */
export type OutgoingFrame = RawMessage | PingFrame

/** The maximum payload size of a control frame (RFC 6455 §5.5). */
export const MAX_CONTROL_FRAME_BYTES = 125

/** A ping to send. Created by {@link pingFrame}. */
export class PingFrame {
  /** The payload, at most 125 bytes. */
  readonly data: string | Uint8Array
  /** The kind of frame. */
  readonly opcode = 'ping'

  constructor (data: string | Uint8Array) {
    this.data = data
  }
}

/**
 * Builds a ping that can be passed to `ws.push` or `ws.send` like a message. The peer responds with
 * a pong that has the same payload, which `handleControl` receives.
 *
 * @param data - The payload: a string, a buffer or a view, of at most 125 bytes (RFC 6455 §5.5).
 *   Sending a longer ping fails the callback.
 * @example
 * return ws.push(pingFrame(String(Date.now())))
 */
export function pingFrame (data: string | ArrayBufferView | ArrayBufferLike = ''): PingFrame {
  return new PingFrame(toBytes(data))
}

/**
 * Returns a Uint8Array over a buffer or view, without copying. Strings and invalid values are
 * returned unchanged; invalid values are rejected when they are sent.
 */
export function toBytes (
  data: string | ArrayBufferView | ArrayBufferLike
): string | Uint8Array {
  if (typeof data === 'string' || data instanceof Uint8Array) return data
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
  // `instanceof` fails for a buffer from another realm, such as a `vm` context or an iframe.
  const isBuffer = /^\[object (Shared)?ArrayBuffer\]$/.test(Object.prototype.toString.call(data))
  return isBuffer ? new Uint8Array(data) : data as never
}
