import type { IncomingMessage } from 'node:http'
import { WebSocket, type ClientOptions } from 'ws'
import { Changes } from '../../src/testing/changes.ts'
import type { Teardown } from './server.ts'
import { until } from './until.ts'

export interface Closed { code: number, reason: string }

/** A received message: text as string, binary as Buffer. */
export type Data = string | Buffer

/** A ws client whose `next()` rejects when the socket closes, and after 20 s. */
export class Client {
  readonly socket: WebSocket
  /** Resolves with the code and reason. The code is 1006 when TCP ended without a close frame. */
  readonly closed: Promise<Closed>
  readonly received: Data[] = []
  readonly #changes = new Changes()
  #taken = 0
  #closed: Closed | undefined

  constructor (socket: WebSocket) {
    this.socket = socket
    socket.on('message', (data: Buffer, binary: boolean) => {
      this.received.push(binary ? data : data.toString())
      this.#changes.check()
    })
    socket.on('error', () => {})
    this.closed = new Promise((resolve) => socket.on('close', (code, reason) => {
      this.#closed = { code, reason: reason.toString() }
      this.#changes.check()
      resolve(this.#closed)
    }))
  }

  async next (timeoutMs = 20_000): Promise<Data> {
    let data: Data | undefined
    await this.#changes.until(timeoutMs, () => {
      if (this.received.length > this.#taken) data = this.received[this.#taken++]
      return data !== undefined || this.#closed !== undefined
    })
    if (data !== undefined) return data
    if (this.#closed === undefined) throw new Error(`no frame within ${timeoutMs} ms`)
    const { code, reason } = this.#closed
    throw new Error(`closed ${code} ${reason} while waiting for a frame`)
  }

  async nextJson<T = unknown> (timeoutMs?: number): Promise<T> {
    return JSON.parse(String(await this.next(timeoutMs))) as T
  }

  /** Sends a message and resolves with the next one. */
  ask (message: unknown): Promise<Data> {
    this.send(message)
    return this.next()
  }

  async askJson<T = unknown> (message: unknown): Promise<T> {
    return JSON.parse(String(await this.ask(message))) as T
  }

  send (data: unknown): void {
    this.socket.send(
      typeof data === 'string' || data instanceof Uint8Array ? data : JSON.stringify(data)
    )
  }

  close (code?: number, reason?: string): void { this.socket.close(code, reason) }
}

/** Opens a connection and waits for the 101. Rejects with the HTTP status if the upgrade fails. */
export async function connect (
  t: Teardown,
  url: string,
  options: ClientOptions & { protocols?: string[] } = {}
): Promise<Client & { response: IncomingMessage }> {
  const { protocols = [], ...rest } = options
  const socket = new WebSocket(url, protocols, rest)
  t.teardown(() => socket.terminate())
  const client = new Client(socket)
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    let upgrade: IncomingMessage
    socket.on('upgrade', (message) => { upgrade = message })
    socket.on('open', () => resolve(upgrade))
    socket.on('error', reject)
  })
  return Object.assign(client, { response })
}

export async function connectAndSend (
  t: Teardown, url: string, ...messages: unknown[]
): ReturnType<typeof connect> {
  const client = await connect(t, url)
  for (const message of messages) client.send(message)
  return client
}

/** Connects, sends these messages, and resolves with the close code and reason. */
export async function endAfter (...args: Parameters<typeof connectAndSend>): Promise<Closed> {
  return (await connectAndSend(...args)).closed
}

export async function ask (
  t: Teardown, url: string, message: unknown, options: ClientOptions = {}
): Promise<Data> {
  return (await connect(t, url, options)).ask(message)
}

export interface Refusal {
  status: number
  headers: IncomingMessage['headers']
  body: string
  json: () => { statusCode: number, code?: string, error?: string, message: string }
}

/** Resolves with the response to a rejected upgrade once the socket closes. Rejects after a 101. */
export async function refused (
  url: string,
  options: ClientOptions & { protocols?: string[] } = {}
): Promise<Refusal> {
  const { protocols = [], ...rest } = options
  const socket = new WebSocket(url, protocols, rest)
  return new Promise((resolve, reject) => {
    socket.on('open', () => { socket.terminate(); reject(new Error('upgraded')) })
    socket.on('error', reject)
    socket.on('unexpected-response', (_request, response) => {
      const chunks: Buffer[] = []
      response.on('data', (chunk: Buffer) => chunks.push(chunk))
      response.on('error', reject)
      response.socket.on('close', () => {
        const body = Buffer.concat(chunks).toString()
        resolve({
          status: response.statusCode ?? 0,
          headers: response.headers,
          body,
          json: () => JSON.parse(body) as ReturnType<Refusal['json']>
        })
      })
    })
  })
}

/** Fails if the connection stays open, where `client.closed` would hang on a frozen clock. */
export async function closeCodeOf ({ socket, closed }: Client): Promise<number> {
  await until(() => socket.readyState === socket.CLOSED)
  return (await closed).code
}

export function sendJson (url: string, method: string, body: object = {}): Promise<Response> {
  const headers = { 'content-type': 'application/json' }
  return fetch(url, { method, headers, body: JSON.stringify(body) })
}
