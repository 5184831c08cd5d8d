import type { Connection } from '../../connection/connection.ts'
import { writeLog } from '../../logging/log.ts'

const DROPPED = 'a shutdown has dropped received messages: '
const SET_FINISH = "to handle them, give their routes `shutdownMessages: 'finish'`"
const RAISE_LIMIT = 'raise `drain.timeoutMs` if a backlog has outlasted it, or ' +
  '`terminateTimeoutMs` if a client was still sending. Otherwise, the entries `websocket closed` ' +
  'with `messagesUnhandled` show what has closed their connections'
const TIMED_OUT = 'a shutdown has timed out, and messages in transit may be lost: ' +
  'raise `drain.timeoutMs`, so that it ends at least `terminateTimeoutMs` after the last batch'

/** The connections that some drain reports on. `app.close()` can start one while another runs. */
const claimed = new WeakSet<Connection>()

/** Logs what one drain loses, with one warning for all its connections. */
export class DrainLosses {
  readonly #connections: readonly Connection[]

  constructor (connections: readonly Connection[]) {
    // What a connection loses because the server had already closed it is not the drain's doing.
    this.#connections = connections.filter((one) => one.mayStart('item') && !claimed.has(one))
    for (const connection of this.#connections) claimed.add(connection)
  }

  /** Call it before the sockets are destroyed. Their unread messages cannot be counted. */
  reportTimeout (remaining: readonly Connection[]): void {
    const unread = remaining.filter((one) => finishes(one) && !one.transport.hasPeerEnded)
    warn(unread, { connections: unread.length }, TIMED_OUT)
  }

  /** Call it when all connections have closed. */
  report (): void {
    const affected = this.#connections.filter(({ messagesUnhandled }) => messagesUnhandled > 0)
    const messagesUnhandled = affected.reduce((sum, one) => sum + one.messagesUnhandled, 0)
    const remedy = affected.every(finishes) ? RAISE_LIMIT : SET_FINISH
    warn(affected, { messagesUnhandled }, DROPPED + remedy)
  }
}

function finishes ({ limits }: Connection): boolean { return limits.shutdownMessages === 'finish' }

/** Logs nothing if no connection is affected. */
function warn (affected: readonly Connection[], fields: object, text: string): void {
  const [first] = affected
  if (first === undefined) return
  const routes = [...new Set(affected.map(({ route }) => route.url))]
  writeLog(() => first.server.log, 'warn', { ...fields, routes }, text)
}
