import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { RawClient } from '../../helpers/raw.ts'
import type { App, Teardown } from '../../helpers/server.ts'

const TICK_MS = 20
const BYTES_PER_TICK = 20_000
/** The size of the kernel's buffer for a new connection. */
const KERNEL_BYTES = 87_040

/**
 * Connects a client to an app over a link with a bandwidth of 1 MB per second in each direction.
 * The link is in memory and driven by one timer, so that it can run on a fake clock.
 */
export function connectSlowly (t: Teardown, app: App): RawClient {
  const [client, server] = [new LinkEnd(), new LinkEnd()]
  const timer = setInterval(() => {
    client.transmitTo(server)
    server.transmitTo(client)
  }, TICK_MS)
  t.teardown(() => {
    clearInterval(timer)
    client.destroy()
    server.destroy()
  })
  app.server.emit('connection', server)
  return new RawClient(client as Duplex as Socket)
}

/** One end of a link. As with TCP, a write completes when the rest of it fits into a buffer. */
class LinkEnd extends Duplex {
  #unsent: Buffer = Buffer.alloc(0)
  #completeWrite: (() => void) | undefined
  #hasSentFin = false

  /** Sends the bytes of one tick, unless the peer has stopped reading. */
  transmitTo (peer: LinkEnd): void {
    if (this.#hasSentFin || peer.readableLength >= KERNEL_BYTES) return
    const bytes = this.#unsent.subarray(0, BYTES_PER_TICK)
    this.#unsent = this.#unsent.subarray(bytes.length)
    if (bytes.length > 0) {
      peer.push(bytes)
      this.#completeWriteIfBuffered()
    } else if (this.writableFinished || this.destroyed) {
      this.#hasSentFin = true
      peer.push(null)
    }
  }

  override _read (): void {}

  override _write (chunk: Buffer, _encoding: string, done: () => void): void {
    this.#unsent = Buffer.concat([this.#unsent, chunk])
    this.#completeWrite = done
    this.#completeWriteIfBuffered()
  }

  /** Only the bytes in the kernel's buffer still arrive. */
  override _destroy (error: Error | null, done: (error: Error | null) => void): void {
    this.#unsent = this.#unsent.subarray(0, KERNEL_BYTES)
    done(error)
  }

  #completeWriteIfBuffered (): void {
    if (this.#unsent.length > KERNEL_BYTES) return
    const complete = this.#completeWrite
    this.#completeWrite = undefined
    complete?.()
  }
}
