import type * as closeCodes from '../../wire/close-codes.ts'
import { byteLength } from '../codecs.ts'
import type { Socket } from '../connection/reconnector.ts'
import { startTimer } from '../environment.ts'
import type { ConnectionEnd } from '../types.ts'
import type { Ledger } from './ledger.ts'

/** How long a closed client waits for the final receipt. */
const LINGER_MS = 30_000
/** How long it waits for the first frame, which a foreign server may never send. */
const FIRST_FRAME_MS = 1000
/** The close codes that every WebSocket class accepts. */
const VALID_CODE = /^(1000|[34]\d{3})$/
// A copy, checked by its type. An import would bundle the table of close codes.
const MAX_REASON_BYTES: typeof closeCodes.MAX_REASON_BYTES = 123

/** False if a socket may throw for this close, which it must do during the call of `close`. */
export function canLinger ({ code, reason }: ConnectionEnd): boolean {
  return VALID_CODE.test(String(code)) && byteLength(reason) <= MAX_REASON_BYTES
}

/**
 * Keeps the socket of a closed client open until the server has dealt with its last messages, and
 * reports those that it has not handled. A browser delivers no receipt after `socket.close`. So the
 * client says goodbye in a text frame, which the server treats like a close frame.
 */
export function linger (socket: Socket, ledger: Ledger, end: ConnectionEnd): void {
  // The server's close shows whether a message was invalid.
  const finish = (cause = end): void => {
    clearTimeout(timer)
    socket.onmessage = socket.onclose = () => {}
    if (!ledger.hasReceipts) ledger.forget()
    for (const [message, reason] of ledger.end(cause)) {
      // Closing has rejected the requests.
      if (message.expectsResponse) continue
      if (reason) message.lose?.(reason, end)
      else message.fail?.('closed')
    }
    socket.close(end.code, end.reason)
  }
  let timer = startTimer(finish, FIRST_FRAME_MS)
  const sayGoodbye = (): void => {
    clearTimeout(timer)
    timer = startTimer(finish, LINGER_MS)
    socket.send(`${ledger.token} ${end.code} ${end.reason}`)
  }

  socket.onclose = finish
  socket.onmessage = ({ data }) => {
    const isFirst = !ledger.hasReceipts
    try {
      ledger.read(data)
    } catch {
      // A server that garbles its receipts confirms nothing more, which `finish` reports.
      return finish()
    }
    if (!ledger.hasReceipts) finish()
    else if (isFirst) sayGoodbye()
  }
  if (ledger.hasReceipts) sayGoodbye()
}
