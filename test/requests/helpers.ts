import { typed, type WebsocketOptions } from '../../src/index.ts'
import { connect, type Client } from '../helpers/client.ts'
import {
  startUntyped, type ServerOptions, type Teardown, type TestServer, type UntypedRoute
} from '../helpers/server.ts'
import { turns } from '../helpers/until.ts'

export type Callback = (message: any, state: any, ws: any) => unknown
type Callbacks = Readonly<Record<string, Callback>>

/** A route whose kinds of message are in the field `event`. Each schema defaults to `typed()`. */
export interface RouteSpec {
  readonly requests?: Callbacks
  readonly joins?: Callbacks
  /** The callbacks of messages that get no reply. */
  readonly others?: Callbacks
  readonly receive?: object
  readonly send?: object
  /** The reply schemas, by kind. */
  readonly replySchemas?: Readonly<Record<string, object>>
  /** More callbacks of the handler, such as `init` and `guard`. */
  readonly handler?: UntypedRoute['websocketHandler'] & { readonly guard?: Callback }
  readonly options?: WebsocketOptions
}

/** Every route also has the request `state`, which replies with the connection's state. */
export function buildRoute (spec: RouteSpec): UntypedRoute {
  const { joins, others, receive = typed(), send = typed(), replySchemas = {} } = spec
  const requests: Callbacks = { state: (_message, state, ws) => ws.reply(state), ...spec.requests }
  const schemasOf = (callbacks: Callbacks): object =>
    Object.fromEntries(Object.keys(callbacks).map((kind) => [kind, replySchemas[kind] ?? typed()]))
  return {
    schema: {
      websocket: { receive, send, replies: schemasOf(requests), joins: joins && schemasOf(joins) }
    },
    websocketOptions: spec.options ?? {},
    websocketHandler: {
      handleIn () {},
      on: { event: { ...requests, ...joins, ...others } },
      ...spec.handler
    }
  }
}

/** A raw client, which shows exactly what is on the wire. */
export class Peer {
  #refs = 0

  constructor (readonly client: Client) {}

  send (message: unknown): void { this.client.send(message) }
  next (): Promise<any> { return this.client.nextJson() }

  /** Sends a message and resolves with the next one. */
  ask (message: unknown): Promise<any> { return this.client.askJson(message) }

  async take (count: number): Promise<any[]> {
    const messages: unknown[] = []
    while (messages.length < count) messages.push(await this.next())
    return messages
  }

  /** Resolves with the connection's state. */
  async state (): Promise<unknown> {
    return (await this.ask({ event: 'state', ref: 'state' })).result
  }

  /** Resolves with everything that the server has sent or queued and the test has not taken. */
  async rest (): Promise<any[]> {
    await turns()
    const ref = `barrier ${++this.#refs}`
    this.send({ event: 'state', ref })
    const messages: unknown[] = []
    for (let next = await this.next(); next?.$reply !== ref; next = await this.next()) {
      messages.push(next)
    }
    return messages
  }
}

export async function connectPeer (t: Teardown, server: TestServer): Promise<Peer> {
  return new Peer(await connect(t, server.url('/')))
}

/** Starts a server with one route, and connects a peer to it. */
export async function start (t: Teardown, spec: RouteSpec, options: ServerOptions = {}) {
  const server = await startUntyped(t, buildRoute(spec), options)
  const peer = await connectPeer(t, server)
  return { server, peer, logs: server.logs, websock: server.app.websock }
}

/** Each way to turn a synchronous callback into one that behaves the same. */
export const MODES: Readonly<Record<string, (callback: Callback) => Callback>> = {
  sync: (callback) => callback,
  async: (callback) => async (message, state, ws) => {
    await Promise.resolve()
    return callback(message, state, ws)
  }
}

export function statusError (statusCode: number, code = 'CODE', message = 'text'): Error {
  return Object.assign(new Error(message), { statusCode, code })
}

export function fail (error: unknown): never {
  throw error
}

/** The reply for `statusError(statusCode)`, if that is a 4xx. */
export function errorReply (ref: unknown, statusCode: number): object {
  return { $reply: ref, error: { statusCode, code: 'CODE', message: 'text' } }
}

export const HIDDEN = {
  statusCode: 500, code: 'INTERNAL_SERVER_ERROR', message: 'Internal Server Error'
}

/** The JSON Schema of a message that allows no other fields. */
export function strictKind (event: string, fields: object = {}): object {
  const properties = { event: { const: event }, ...fields }
  return {
    type: 'object', properties, required: Object.keys(properties), additionalProperties: false
  }
}
