import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'

/** The settings of a proxy. `Proxy` describes them. */
export interface Faults {
  targetPort: number
  isMute: boolean
  isClosed: boolean
  delayMs: number
  bytesPerMs: number
}

/** The sockets of one `Proxy`, in the proxy process. */
export class Forwarder {
  faults: Faults
  readonly #links = new Set<Link>()
  readonly #server = createServer((client) => this.#accept(client))
  #isPaused = false

  constructor (faults: Faults) {
    this.faults = faults
  }

  /** Resolves with the port. */
  async listen (): Promise<number> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening')
    return (this.#server.address() as AddressInfo).port
  }

  sourcePorts (): number[] {
    return [...this.#links].map((link) => link.sourcePort)
  }

  /** Without `sourcePorts`, this affects all connections. */
  blackHole (sourcePorts?: readonly number[]): void {
    for (const link of this.#links) {
      if (sourcePorts?.includes(link.sourcePort) ?? true) link.isBlackHole = true
    }
  }

  stall (): void {
    for (const { client } of this.#links) client.pause()
  }

  pause (): void {
    this.#isPaused = true
    for (const socket of this.#sockets()) socket.pause()
  }

  resume (): void {
    this.#isPaused = false
    for (const socket of this.#sockets()) socket.resume()
  }

  send (bytes: string): void {
    for (const { client } of this.#links) client.write(bytes)
  }

  cut (): void {
    for (const link of this.#links) link.reset()
  }

  stop (): void {
    this.#server.close()
    this.cut()
  }

  #sockets (): Socket[] {
    return [...this.#links].flatMap((link) => link.sockets)
  }

  #accept (client: Socket): void {
    const target = this.faults.isClosed ? undefined : connect(this.faults.targetPort, '127.0.0.1')
    const link = new Link(client, target)
    this.#links.add(link)
    client.on('data', (bytes: Buffer) => {
      this.#forward(link, target, bytes)
      this.#throttle(client, bytes)
    })
    target?.on('data', (bytes: Buffer) => {
      if (!this.faults.isMute) this.#forward(link, client, bytes)
    })
    for (const socket of link.sockets) {
      // 'close' follows every error.
      socket.on('error', () => {}).on('close', () => this.#handleClose(link))
      if (this.#isPaused) socket.pause()
    }
  }

  #forward (link: Link, to: Socket | undefined, bytes: Buffer): void {
    if (link.isBlackHole || to === undefined) return
    const { delayMs } = this.faults
    if (delayMs === 0) to.write(bytes)
    else setTimeout(() => { if (!to.destroyed) to.write(bytes) }, delayMs)
  }

  #throttle (client: Socket, bytes: Buffer): void {
    const { bytesPerMs } = this.faults
    if (bytesPerMs === 0) return
    client.pause()
    setTimeout(() => client.resume(), bytes.length / bytesPerMs)
  }

  #handleClose (link: Link): void {
    // In a black hole the other end stays open, and `cut` must still find the link.
    if (link.isBlackHole && link.sockets.some((socket) => !socket.destroyed)) return
    this.#links.delete(link)
    for (const socket of link.sockets) socket.destroy()
  }
}

/** A client's connection, and the one to the server unless the proxy was closed. */
class Link {
  readonly client: Socket
  readonly #target: Socket | undefined
  isBlackHole: boolean
  readonly sockets: readonly Socket[]

  constructor (client: Socket, target: Socket | undefined) {
    this.client = client
    this.#target = target
    this.isBlackHole = target === undefined
    this.sockets = target === undefined ? [client] : [client, target]
  }

  get sourcePort (): number {
    return this.#target?.localPort ?? 0
  }

  reset (): void {
    for (const socket of this.sockets) {
      // Node never closes a socket that is reset while its FIN is pending.
      if (socket.writableEnded) socket.destroy()
      else socket.resetAndDestroy()
    }
  }
}
