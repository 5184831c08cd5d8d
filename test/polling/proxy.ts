import { once } from 'node:events'
import {
  Agent, createServer, request, type IncomingHttpHeaders, type IncomingMessage, type ServerResponse
} from 'node:http'
import { connect, type AddressInfo } from 'node:net'
import type { Duplex } from 'node:stream'
import type { Answer } from '../helpers/polling/server.ts'
import type { Teardown } from '../helpers/server.ts'

export const FAULTS = [
  'lose the request', 'lose the response', 'cut the response', 'repeat later', 'time out',
  'show a page'
] as const
export type Fault = typeof FAULTS[number]

const BAD_GATEWAY: Answer = { status: 502, headers: {}, body: Buffer.alloc(0) }
/** The client adds it to every URL, so `seen` leaves it out. */
const RECEIPTS_PARAMETER = /[?&]websock-handover=[rf]$/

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
    this.seen.push(`${command} ${incoming.url?.replace(RECEIPTS_PARAMETER, '')}`)
    if (this.#delayed.length > 2) this.#delayed.shift()?.()
    const fault = this.chooseFault(command)
    const forward = (): Promise<Answer> => this.#forward(incoming.url, incoming.headers, body)
    if (fault === 'repeat later') this.#delayed.push(forward)
    if (fault === 'lose the request') {
      response.destroy()
    } else if (fault === 'time out' || fault === 'show a page') {
      void forward()
      const status = fault === 'time out' ? 504 : 200
      response.writeHead(status, { 'content-type': 'text/html' }).end('<p>A page of the proxy')
    } else {
      respond(response, await forward(), fault)
    }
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
    if (this.upgrades === 'reject') {
      near.end('HTTP/1.1 403 Forbidden\r\n\r\n')
      return
    }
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

function respond (response: ServerResponse, answer: Answer, fault: Fault | undefined): void {
  const { status, headers, body } = answer
  if (fault === 'lose the response') {
    response.destroy()
  } else if (fault === 'cut the response') {
    const half = body.subarray(0, body.length >> 1)
    response.writeHead(status, headers).write(half, () => response.destroy())
  } else {
    response.writeHead(status, headers).end(body)
  }
}
