import { MAX_SEND_BYTES } from '../../wire/polling.ts'

/** A request for an open connection. */
export interface Transfer {
  readonly name: 'poll' | 'send'
  readonly token: string
  readonly offset: number
  /** What a `send` carries. Empty for a `poll`. */
  readonly bytes: Buffer
}

export type Command =
  | { readonly name: 'probe' }
  | { readonly name: 'open', readonly subprotocols: string }
  | Transfer

/** How the owner of a connection holds a poll. */
export interface Hold {
  readonly ms: number
  /** False for a poll that shares its socket with too many others. See `SocketUsage`. */
  readonly hasSocket: boolean
}

/** Receives the response to a command. */
export type Respond = (status: number, bytes?: Buffer) => void

/* The statuses that a client only has to treat as a failed request. */
export const MALFORMED = 400
export const TOO_SLOW = 408
export const TOO_LARGE = 413
export const UNAVAILABLE = 503

/** A token is a node's name, a dot, and 128 random bits. 15 digits are always a safe integer. */
const TRANSFER = /^(poll|send) ([\w-]{12}\.[\w-]{22}) (\d{1,15})(?:\n|$)/
const MAX_TRANSFER_LINE_BYTES = 64
/** Only printable ASCII, because the list becomes a header. The handshake checks its syntax. */
const OPEN = /^open ([ -~]*)$/
/** Node's default limit for the headers of an upgrade. A subprotocol may carry a large token. */
const MAX_OPEN_BYTES = 16 * 1024

export const MAX_BODY_BYTES = MAX_TRANSFER_LINE_BYTES + MAX_SEND_BYTES

/** Parses the body of a request. Returns undefined if it is malformed. */
export function parseCommand (body: Buffer): Command | undefined {
  const transfer = parseTransfer(body)
  if (transfer !== undefined || body.length > MAX_OPEN_BYTES) return transfer
  const text = body.toString('latin1')
  if (text === 'probe') return { name: 'probe' }
  const subprotocols = OPEN.exec(text)?.[1]
  return subprotocols === undefined ? undefined : { name: 'open', subprotocols }
}

/** Like `parseCommand`, but accepts only `poll` and `send`. */
export function parseTransfer (body: Buffer): Transfer | undefined {
  const match = TRANSFER.exec(body.toString('latin1', 0, MAX_TRANSFER_LINE_BYTES))
  if (match === null) return undefined
  const [line, word, token = '', offset] = match
  const name = word === 'poll' ? 'poll' : 'send'
  const bytes = body.subarray(line.length)
  if (bytes.length > (name === 'poll' ? 0 : MAX_SEND_BYTES)) return undefined
  return { name, token, offset: Number(offset), bytes }
}

/** Returns the name of the node that owns the connection. */
export function ownerOf (token: string): string {
  return token.slice(0, token.indexOf('.'))
}
