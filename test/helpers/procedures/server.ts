import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import { createProcedure, type WebsocketOptions } from '../../../src/index.ts'
import { connect, type Client } from '../client.ts'
import {
  startServer, type LogLine, type ServerOptions, type Teardown, type TestServer
} from '../server.ts'
import { turns } from '../until.ts'

type Kind = 'query' | 'mutation' | 'stream' | 'join'
type Step = (input: any, call: any) => unknown

interface Definition {
  readonly handler: Step
  readonly [option: string]: unknown
}

/** A builder without types, for tests that misuse it on purpose. */
interface Builder extends Record<Kind, (definition: Definition) => object> {
  use (middleware: Step): Builder
}

export const procedure = createProcedure() as unknown as Builder

export interface RouteSpec extends ServerOptions {
  /** More callbacks of the handler, such as `guard`. */
  readonly handler?: Readonly<Record<string, (...args: any[]) => unknown> | object>
  readonly options?: WebsocketOptions
  readonly schemas?: object
  readonly zod?: boolean
}

/** A raw client, which shows exactly what is on the wire. */
export class Peer {
  readonly client: Client
  #barriers = 0

  constructor (client: Client) {
    this.client = client
  }

  send (message: unknown): void { this.client.send(message) }
  next (): Promise<any> { return this.client.nextJson() }

  /** Starts a query or a mutation. */
  call (path: string, ref: unknown, input?: unknown): void {
    this.send({ $call: path, ref, input })
  }

  join (path: string, ref: unknown, input?: unknown): void {
    this.send({ $call: path, kind: 'join', ref, input })
  }

  stream (path: string, ref: unknown, window?: number): void {
    this.send({ $call: path, kind: 'stream', ref, window })
  }

  leave (ref: unknown): void { this.send({ $leave: ref }) }

  /** Calls a query or a mutation, and resolves with the next message. */
  ask (path: string, input?: unknown): Promise<any> {
    this.call(path, path, input)
    return this.next()
  }

  /** Joins, and resolves with the next message. */
  enter (path: string, ref: unknown, input?: unknown): Promise<any> {
    this.join(path, ref, input)
    return this.next()
  }

  async take (count: number): Promise<any[]> {
    const messages: unknown[] = []
    while (messages.length < count) messages.push(await this.next())
    return messages
  }

  /** Resolves with all that the server has sent and the test has not taken, in short form. */
  async rest (): Promise<string[]> {
    const messages: string[] = []
    // Twice, so that what the last message has started asynchronously has happened too.
    for (const ref of [`barrier ${++this.#barriers}`, `barrier ${++this.#barriers}`]) {
      await turns()
      this.call('state', ref)
      for (let next = await this.next(); next.$reply !== ref; next = await this.next()) {
        messages.push(brief(next))
      }
    }
    return messages
  }
}

/** Describes a frame, as in `1 ok`, `1 499`, `1 ended 403`, `to 1: "x"` or `broadcast "x"`. */
export function brief (frame: any): string {
  const status = frame.error?.statusCode
  if ('$reply' in frame) return `${frame.$reply} ${status ?? 'ok'}`
  if ('$ended' in frame) return `${frame.$ended} ended ${status ?? 'cleanly'}`
  if ('$topic' in frame) return `broadcast ${JSON.stringify(frame.$message)}`
  if ('$message' in frame) return `to ${frame.$to}: ${JSON.stringify(frame.$message)}`
  return JSON.stringify(frame)
}

/** Starts a server with one route, which also has the mutation `state`, and connects a peer. */
export async function start (t: Teardown, procedures: object, spec: RouteSpec = {}) {
  const server = await startServer(t, (app) => {
    if (spec.zod === true) {
      app.setValidatorCompiler(validatorCompiler)
      app.setSerializerCompiler(serializerCompiler)
    }
    const state = procedure.mutation({ handler: (_input, call) => call.state })
    app.get('/', {
      schema: { websocket: spec.schemas },
      websocketOptions: spec.options ?? {},
      websocketHandler: { procedures: { state, ...procedures }, ...spec.handler }
    } as never)
  }, spec)
  const peer = await connectPeer(t, server)
  return { server, peer, logs: server.logs, websock: server.app.websock }
}

export async function connectPeer (t: Teardown, server: TestServer): Promise<Peer> {
  return new Peer(await connect(t, server.url('/')))
}

/** Resolves when the signal is aborted. */
export function aborted (signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve()
    else signal.addEventListener('abort', () => resolve())
  })
}

export function statusError (statusCode: number, fields: object = {}): Error {
  return Object.assign(new Error('rejected'), { statusCode, ...fields })
}

export function messagesOf (logs: readonly LogLine[]): string[] {
  return logs.map(({ msg }) => msg)
}
