import { once } from 'node:events'
import {
  Agent, createServer, request, type IncomingHttpHeaders, type IncomingMessage, type ServerResponse
} from 'node:http'
import { connect, type AddressInfo } from 'node:net'
import type { Duplex } from 'node:stream'
import type { Teardown } from '../helpers/server.ts'
import type { Answer } from './helpers.ts'

export const FAULTS = [
  'lose the request', 'lose the response', 'cut the response', 'repeat later', 'time out',
  'show a page'
] as const
export type Fault = typeof FAULTS[number]

const BAD_GATEWAY: Answer = { status: 502, headers: {}, body: Buffer.alloc(0) }

/** An HTTP proxy that buffers whole responses, and sends each request to the next port. */
export class Proxy {
  url = ''
  /** What happens to a WebSocket. */
  upgrades: 'pass' | 'reject' | 'cut after the 101' | 'never answer' = 'reject'
  chooseFault: (command: string) => Fault | undefined = () => undefined
  /** The URL and the command name of each HTTP request, and `upgrade` for each WebSocket. */
  readonly seen: string[] = []
  readonly #ports: readonly number[]
  readonly #agent = new Agent({ keepAlive: true })
  readonly #sockets = new Set<Duplex>()
  /** Copies of requests, which are sent after some later ones. */
  readonly #delayed: Array<() => void> = []
  #turn = 0

  private constructor (ports: readonly number[]) { this.#ports = ports }

  static async start (t: Teardown, ...ports: number[]): Promise<Proxy> {
    const proxy = new Proxy(ports)
    const server = createServer((incoming, response) => {
      const chunks: Buffer[] = []
      incoming.on('data', (chunk: Buffer) => chunks.push(chunk))
      incoming.on('end', () => proxy.#serve(incoming, Buffer.concat(chunks), response))
    })
    server.on('upgrade', (incoming, socket) => proxy.#upgrade(incoming, socket))
    server.on('connection', (socket) => proxy.#sockets.add(socket))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    proxy.url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`
    t.teardown(() => {
      server.close()
      for (const socket of proxy.#sockets) socket.destroy()
      proxy.#agent.destroy()
    })
    return proxy
  }

  async #serve (incoming: IncomingMessage, body: Buffer, response: ServerResponse): Promise<void> {
    const [command = ''] = body.toString('latin1', 0, 5).split(' ')
    this.seen.push(`${command} ${incoming.url}`)
    if (this.#delayed.length > 2) this.#delayed.shift()?.()
    const fault = this.chooseFault(command)
    const forward = (): Promise<Answer> => this.#forward(incoming.url, incoming.headers, body)
    if (fault === 'lose the request') return void response.destroy()
    if (fault === 'repeat later') this.#delayed.push(forward)
    const answered = forward()
    if (fault === 'time out') return void response.writeHead(504).end('Gateway Timeout')
    if (fault === 'show a page') {
      return void response.writeHead(200, { 'content-type': 'text/html' }).end('<p>Please sign in')
    }
    const answer = await answered
    if (fault === 'lose the response') return void response.destroy()
    response.writeHead(answer.status, answer.headers)
    if (fault !== 'cut the response') response.end(answer.body)
    else response.write(answer.body.subarray(0, answer.body.length >> 1), () => response.destroy())
  }

  #forward (path: string | undefined, headers: IncomingHttpHeaders, body: Buffer): Promise<Answer> {
    const target = { host: '127.0.0.1', port: this.#nextPort(), agent: this.#agent }
    return new Promise((resolve) => {
      const fail = (): void => resolve(BAD_GATEWAY)
      request({ ...target, method: 'POST', path, headers }, (response) => {
        const { statusCode: status = 0, headers } = response
        response.toArray()
          .then((chunks) => resolve({ status, headers, body: Buffer.concat(chunks) }), fail)
      }).on('error', fail).end(body)
    })
  }

  #upgrade ({ url, headers }: IncomingMessage, near: Duplex): void {
    this.seen.push('upgrade')
    near.on('error', () => near.destroy())
    if (this.upgrades === 'never answer') return
    if (this.upgrades === 'reject') return void near.end('HTTP/1.1 403 Forbidden\r\n\r\n')
    const far = connect(this.#nextPort(), '127.0.0.1')
    const lines = Object.entries(headers).map((header) => header.join(': '))
    far.write([`GET ${url} HTTP/1.1`, ...lines, '', ''].join('\r\n'))
    far.on('error', () => near.destroy())
    near.on('close', () => far.destroy())
    if (this.upgrades === 'pass') near.pipe(far).pipe(near)
    else far.once('data', (head) => near.end(head).resume())
  }

  #nextPort (): number { return this.#ports[this.#turn++ % this.#ports.length] as number }
}
