import { createServer, type AddressInfo, type Socket } from 'node:net'
import { Duplex } from 'node:stream'
import type { App, Teardown } from './server.ts'

const BYTES_PER_MS = 1000
/** The size of the kernel's buffer for a new connection. */
const KERNEL_BYTES = 87_040

/** The server's end of a link with a bandwidth of 1 MB per second in each direction. */
class SlowLink extends Duplex {
  readonly #far: Socket
  #debt = 0
  #at = performance.now()

  constructor (far: Socket) {
    super()
    this.#far = far
    far.on('data', (chunk: Buffer) => {
      far.pause()
      setTimeout(() => {
        this.push(chunk)
        far.resume()
      }, chunk.length / BYTES_PER_MS)
    })
    far.on('end', () => this.push(null)).on('error', () => {}).on('close', () => this.destroy())
  }

  override _read (): void {}

  override _write (chunk: Buffer, _encoding: string, done: (error?: Error | null) => void): void {
    const now = performance.now()
    this.#debt = Math.max(0, this.#debt - (now - this.#at) * BYTES_PER_MS) + chunk.length
    this.#at = now
    // Waiting for the write passes backpressure on from a peer that does not read.
    this.#far.write(chunk, () => {
      setTimeout(done, Math.max(0, this.#debt - KERNEL_BYTES) / BYTES_PER_MS)
    })
  }

  override _final (done: () => void): void {
    this.#far.end()
    done()
  }

  override _destroy (error: Error | null, done: (error: Error | null) => void): void {
    this.#far.destroy()
    done(error)
  }
}

/** Serves an app over slow links. Returns a function that builds the ws: URL of a path. */
export async function serveSlowly (t: Teardown, app: App): Promise<(path: string) => string> {
  const front = createServer({ allowHalfOpen: true }, (far) => {
    app.server.emit('connection', new SlowLink(far))
  })
  t.teardown(() => front.close())
  await new Promise<void>((resolve) => front.listen(0, '127.0.0.1', resolve))
  return (path) => `ws://127.0.0.1:${(front.address() as AddressInfo).port}${path}`
}
