import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import type { Teardown } from './server.ts'

/** A TCP proxy on 127.0.0.1 that drops bytes and connections on demand. */
export class Proxy {
  /** While true, bytes from the server to the clients are dropped. */
  isMute = false
  /** The one-way latency. */
  delayMs = 0
  /** The bandwidth towards the server. 0 means unlimited. */
  bytesPerMs = 0

  /** `targetPort` is the server's port. Changing it affects only new connections. */
  constructor (
    readonly port: number, public targetPort: number, private readonly links: ReadonlySet<Link>
  ) {}

  get connections (): number {
    return this.links.size
  }

  /**
   * Drops all bytes of the selected connections until `cut`. `isSelected` receives the source port
   * that the server sees.
   */
  blackHole (isSelected: (port: number) => boolean = () => true): void {
    for (const link of this.links) {
      if (isSelected(link.target?.localPort ?? 0)) link.isBlackHole = true
    }
  }

  /** While true, new connections are accepted but not forwarded to the server. */
  isClosed = false

  /** Resets all connections. Until `reconnect`, new ones are accepted but not forwarded. */
  disconnect (): void {
    this.isClosed = true
    this.cut()
  }

  reconnect (): void {
    this.isClosed = false
    this.cut()
  }

  stall (): void {
    for (const { client } of this.links) client.pause()
  }

  /** Forwards nothing until the returned function is called, as if the server were unresponsive. */
  pause (): () => void {
    const sockets = [...this.links].flatMap(({ client, target }) => [client, target])
    for (const socket of sockets) socket?.pause()
    return () => { for (const socket of sockets) socket?.resume() }
  }

  send (bytes: string): void {
    for (const { client } of this.links) client.write(bytes)
  }

  cut (): void {
    for (const link of this.links) link.destroy()
  }
}

class Link {
  isBlackHole: boolean

  constructor (readonly client: Socket, readonly target: Socket | undefined) {
    this.isBlackHole = target === undefined
  }

  destroy (): void {
    for (const socket of [this.client, this.target]) {
      // Node never closes a socket that is reset while its FIN is pending, so the process would
      // hang.
      if (socket?.writableEnded === true) socket.destroy()
      else socket?.resetAndDestroy()
    }
  }
}

export async function startProxy (t: Teardown, targetPort: number): Promise<Proxy> {
  const links = new Set<Link>()
  const server = createServer((client) => {
    const target = proxy.isClosed ? undefined : connect(proxy.targetPort, '127.0.0.1')
    const link = new Link(client, target)
    links.add(link)
    const carry = (to: Socket | undefined) => (bytes: Buffer) => {
      if (link.isBlackHole || (to === client && proxy.isMute)) return
      if (proxy.delayMs === 0) to?.write(bytes)
      else setTimeout(() => { if (to?.destroyed === false) to.write(bytes) }, proxy.delayMs)
    }
    client.on('data', carry(target)).on('data', ({ length }: Buffer) => {
      if (proxy.bytesPerMs === 0) return
      client.pause()
      setTimeout(() => client.resume(), length / proxy.bytesPerMs)
    })
    target?.on('data', carry(client))
    for (const socket of [client, target]) {
      socket?.on('error', () => {}).on('close', () => {
        // In a black hole the other end stays open, and `cut` must still find the link.
        if (link.isBlackHole && !(client.destroyed && (target?.destroyed ?? true))) return
        links.delete(link)
        client.destroy()
        target?.destroy()
      })
    }
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const proxy = new Proxy((server.address() as AddressInfo).port, targetPort, links)
  t.teardown(() => {
    server.close()
    proxy.cut()
  })
  return proxy
}
