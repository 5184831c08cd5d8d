import type { Engine } from '../engine.ts'
import type { ThrottledLogger } from '../logging/throttled-logger.ts'
import { KEPT, senderOf } from './broker/envelope.ts'
import { databaseOf } from './broker/node-name.ts'
import { parseEntry } from './history/broker-feed.ts'

const IGNORED = 'the messages of a node on another database are ignored: if it belongs to this ' +
  'app, give all nodes the same database number. If not, give each app its own `prefix`; this is ' +
  'logged once'

/**
 * Keeps out the publications of nodes on other databases, because Redis delivers them across all
 * databases of a server. A sender whose name has no database is accepted.
 */
export class DatabaseFilter {
  readonly #engine: Engine
  readonly #log: ThrottledLogger

  constructor (engine: Engine, log: ThrottledLogger) {
    this.#engine = engine
    this.#log = log
  }

  accepts (topic: string, payload: Uint8Array): boolean {
    const { databaseNumber: database, log } = this.#engine
    const isLogEntry = log !== undefined && topic.startsWith(KEPT)
    const envelope = isLogEntry ? parseEntry(payload)?.payload : payload
    const sender = envelope === undefined ? undefined : senderOf(envelope)
    const otherDatabase = sender === undefined ? undefined : databaseOf(sender)
    if (otherDatabase === undefined || otherDatabase === database) return true
    this.#log.logThrottled('warn', { database, otherDatabase }, IGNORED, Infinity)
    return false
  }
}
