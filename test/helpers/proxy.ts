import type { Faults } from './proxy/forwarder.ts'
import { callProxyProcess, type Method } from './proxy/remote.ts'
import type { Teardown } from './server.ts'

/**
 * A TCP proxy on 127.0.0.1 that drops bytes and connections on demand. It runs in another process,
 * so that the network keeps working while the test's process is stalled. A fault is in effect when
 * the method or the assignment returns.
 */
export class Proxy {
  readonly port: number
  readonly #faults: Faults
  #isStopped = false

  constructor (targetPort: number) {
    this.#faults = { targetPort, isMute: false, isClosed: false, delayMs: 0, bytesPerMs: 0 }
    this.port = callProxyProcess({ method: 'listen', faults: this.#faults, args: [] }) as number
  }

  /** The server's port. Changing it affects only new connections. */
  get targetPort (): number { return this.#faults.targetPort }
  set targetPort (targetPort: number) { this.#change({ targetPort }) }

  /** While true, bytes from the server to the clients are dropped. */
  get isMute (): boolean { return this.#faults.isMute }
  set isMute (isMute: boolean) {
    this.#faults.isMute = isMute
    // Unmuting waits for a `cut` in the same tick, so that no byte can pass between the two.
    if (isMute) this.#call('update')
    else queueMicrotask(() => this.#call('update'))
  }

  /** While true, new connections are accepted but not forwarded to the server. */
  get isClosed (): boolean { return this.#faults.isClosed }
  set isClosed (isClosed: boolean) { this.#change({ isClosed }) }

  /** The one-way latency. */
  get delayMs (): number { return this.#faults.delayMs }
  set delayMs (delayMs: number) { this.#change({ delayMs }) }

  /** The bandwidth towards the server. 0 means unlimited. */
  get bytesPerMs (): number { return this.#faults.bytesPerMs }
  set bytesPerMs (bytesPerMs: number) { this.#change({ bytesPerMs }) }

  get connections (): number {
    return this.#sourcePorts().length
  }

  /**
   * Drops all bytes of the selected connections until `cut`. `isSelected` receives the source port
   * that the server sees.
   */
  blackHole (isSelected?: (port: number) => boolean): void {
    if (isSelected === undefined) this.#call('blackHole')
    else this.#call('blackHole', this.#sourcePorts().filter((port) => isSelected(port)))
  }

  /** Resets all connections. Until `reconnect`, new ones are accepted but not forwarded. */
  disconnect (): void {
    this.#faults.isClosed = true
    this.cut()
  }

  reconnect (): void {
    this.#faults.isClosed = false
    this.cut()
  }

  /** Stops reading from the clients. */
  stall (): void {
    this.#call('stall')
  }

  /** Forwards nothing until the returned function is called, as if the server were unresponsive. */
  pause (): () => void {
    this.#call('pause')
    return () => { this.#call('resume') }
  }

  /** Writes to every client. */
  send (bytes: string): void {
    this.#call('send', bytes)
  }

  /** Resets all connections. */
  cut (): void {
    this.#call('cut')
  }

  /** Later calls have no effect, because other teardown steps may still make them. */
  stop (): void {
    this.#call('stop')
    this.#isStopped = true
  }

  #sourcePorts (): number[] {
    return this.#call('sourcePorts') as number[] | undefined ?? []
  }

  #change (faults: Partial<Faults>): void {
    Object.assign(this.#faults, faults)
    this.#call('update')
  }

  #call (method: Method, ...args: unknown[]): unknown {
    if (this.#isStopped) return undefined
    return callProxyProcess({ port: this.port, faults: this.#faults, method, args })
  }
}

export async function startProxy (t: Teardown, targetPort: number): Promise<Proxy> {
  const proxy = new Proxy(targetPort)
  t.teardown(() => proxy.stop())
  return proxy
}
