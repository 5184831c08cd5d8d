import { randomBytes } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises'
import type { NatsConnection, NatsSubscription } from './nats-connection.ts'

/** How long to wait for the echo from another server. */
const ECHO_TIMEOUT_MS = 1_000
/** How long a new connection waits to discover the other servers that have engines. */
const DISCOVERY_MS = 250
/** Limits memory: any client of the broker can publish server names to the echo subjects. */
const MAX_SERVERS = 256
/** The id of a request for whose replies nobody waits. */
const DISCOVERY_REQUEST = '0'
const ENGINE_ID = /^[\w-]{12}$/

/**
 * Detects when a subscription has propagated to the other servers of a NATS cluster.
 *
 * A server confirms a subscription before the other servers know of it, but it forwards the
 * subscription before any later message. So the engine publishes an echo request after subscribing:
 * a reply from another server proves that this server has the subscription. The engines on one
 * server form a queue group, so that only one of them replies.
 *
 * Subjects, below `<prefix>.echo`: `ask` for requests, `hello` to announce a new engine, and an
 * engine's id for its replies. Each message is `<server id> <engine id> <request id>`.
 */
export class NatsEcho {
  readonly #connection: NatsConnection
  readonly #subject: string
  readonly #id = randomBytes(9).toString('base64url')
  /** The other servers that have engines. */
  readonly #servers = new Set<string>()
  /** By request id: the servers that have not replied yet. */
  readonly #pending = new Map<string, Set<string>>()
  /** Emits a request id when that request needs no more replies. */
  readonly #completed = new EventEmitter()
  #subscriptions: NatsSubscription[] = []
  #server = ''
  #requestCount = 0
  #nextRequest: Promise<void> | undefined
  #discovery: Promise<void> | undefined

  constructor (connection: NatsConnection, prefix: string) {
    this.#connection = connection
    // Cannot collide with a topic, whose subject has one token or starts with `sha256.`.
    this.#subject = `${prefix}.echo`
  }

  /** Call it after each connect. Does nothing if the server is not part of a cluster. */
  start (): void {
    this.stop()
    const { cluster, server_id: server } = this.#connection.info ?? {}
    if (cluster === undefined || server === undefined) return
    this.#server = server
    this.#subscriptions = [
      this.#listen('ask', ([from = '', id = '', requestId = '']) => {
        this.#addServer(from)
        if (ENGINE_ID.test(id)) this.#send(id, requestId)
      }, server),
      this.#listen('hello', ([from = '']) => this.#addServer(from)),
      this.#listen(this.#id, ([from = '', , requestId = '']) => {
        this.#addServer(from)
        const awaited = this.#pending.get(requestId)
        awaited?.delete(from)
        if (awaited?.size === 0) this.#completed.emit(requestId)
      })
    ]
    this.#send('hello')
    // The replies reveal which servers have engines.
    this.#send('ask', DISCOVERY_REQUEST)
    this.#discovery = delay(DISCOVERY_MS, undefined, { ref: false })
  }

  stop (): void {
    for (const subscription of this.#subscriptions) subscription.unsubscribe()
    this.#subscriptions = []
    this.#servers.clear()
    for (const requestId of this.#pending.keys()) this.#completed.emit(requestId)
    this.#discovery = undefined
  }

  /**
   * Resolves when all earlier subscriptions have reached the other servers that have engines, or
   * after ECHO_TIMEOUT_MS.
   */
  propagated (): Promise<void> {
    this.#nextRequest ??= this.#request()
    return this.#nextRequest
  }

  async #request (): Promise<void> {
    // One request covers all subscriptions of this turn of the event loop.
    await (this.#discovery ?? nextTurn())
    this.#discovery = undefined
    this.#nextRequest = undefined
    if (this.#subscriptions.length === 0) return
    // Servers may have joined since discovery. Their replies register them for the next request.
    if (this.#servers.size === 0) return this.#send('ask', DISCOVERY_REQUEST)
    const requestId = `${++this.#requestCount}`
    const awaited = new Set(this.#servers)
    this.#pending.set(requestId, awaited)
    this.#send('ask', requestId)
    await once(this.#completed, requestId, { signal: AbortSignal.timeout(ECHO_TIMEOUT_MS) })
      // The engines on these servers have stopped, or lack the permission to reply.
      .catch(() => { for (const server of awaited) this.#servers.delete(server) })
    this.#pending.delete(requestId)
  }

  #addServer (server: string): void {
    if (server === '' || server === this.#server || this.#servers.size >= MAX_SERVERS) return
    this.#servers.add(server)
  }

  #listen (
    name: string,
    handle: (fields: readonly string[]) => void,
    queue?: string
  ): NatsSubscription {
    return this.#connection.subscribe(`${this.#subject}.${name}`, {
      ...queue !== undefined && { queue },
      callback: (error, message) => {
        if (error === null) handle(Buffer.from(message.data).toString('latin1').split(' '))
      }
    })
  }

  #send (name: string, requestId = ''): void {
    const text = `${this.#server} ${this.#id} ${requestId}`
    try {
      this.#connection.publish(`${this.#subject}.${name}`, Buffer.from(text, 'latin1'))
    } catch {
      // The connection is closed, which the engine reports, or the sender id was invalid.
    }
  }
}
