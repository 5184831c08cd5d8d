import { byteLength } from '../codecs.ts'
import type { Socket } from '../connection/reconnector.ts'
import { startTimer } from '../environment.ts'
import type { ConnectionEnd } from '../types.ts'
import type { Ledger } from './ledger.ts'
import { FIRST_FRAME_MS, LINGER_MS, MAX_REASON_BYTES } from './limits.ts'

/** The close codes that every WebSocket class accepts. */
const VALID_CODE = /^(1000|[34]\d{3})$/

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
    for (const [message, reason] of ledger.end(cause)) {
      // Closing has rejected the requests.
      if (message.expectsResponse) continue
      if (reason) message.lose?.(reason, end)
      else message.fail?.('closed')
    }
    socket.close(end.code, end.reason)
  }
  let timer = startTimer(finish, ledger.expectsReceipts ? LINGER_MS : FIRST_FRAME_MS)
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
