import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import type { TerminateReason, WebsockOptions } from '../../src/index.ts'
import { handshake, RawClient, type Headers } from './raw.ts'
import {
  startUntyped, type App, type Handler, type ServerOptions, type Teardown, type UntypedRoute
} from './server.ts'
import { turns } from './until.ts'

type Context = Parameters<NonNullable<Handler['handleIn']>>[2]

export const DEFLATE_OFFER = { 'Sec-WebSocket-Extensions': 'permessage-deflate' }

/** Starts a server with one route and one `ManualClient`, whose `ws` and reasons it returns. */
export async function startManual (
  t: Teardown, options: WebsockOptions = {}, handler: Handler = {}, server: ServerOptions = {}
) {
  const reasons: TerminateReason[] = []
  const websocketHandler: Handler = {
    ...handler,
    terminate (reason, state, ws) {
      reasons.push(reason)
      return handler.terminate?.(reason, state, ws)
    }
  }
  const route = { websocketHandler } as UntypedRoute
  const started = await startManualRoute(t, route, { ...server, websock: options }, DEFLATE_OFFER)
  return { ...started, ws: started.ws as Context, reasons }
}

/** Starts a server with this route and one `ManualClient`. `ws` and `socket` are the server's. */
export async function startManualRoute (
  t: Teardown, route: UntypedRoute, options: ServerOptions = {}, headers: Headers = {}
) {
  let opened!: { ws: any, socket: Duplex }
  const server = await startUntyped(t, {
    ...route,
    websocketHandler: {
      ...route.websocketHandler,
      init (args, ws) {
        opened ??= { ws, socket: args.request.raw.socket }
        return route.websocketHandler.init?.(args, ws)
      }
    }
  }, options)
  const client = await connectManually(t, server.app, headers)
  return { ...server, client, ...opened }
}

export async function connectManually (
  t: Teardown, app: App, headers: Headers = {}, path = '/'
): Promise<ManualClient> {
  const server = new ServerEnd()
  t.teardown(() => server.destroy())
  app.server.emit('connection', server)
  const client = new ManualClient(server)
  await client.send(Buffer.from(handshake(path, headers)))
  return client
}

/**
 * A client on a link in memory that buffers nothing, so that a test can check a limit to the byte
 * on every operating system. It answers neither pings nor close frames.
 */
export class ManualClient extends RawClient {
  readonly #server: ServerEnd

  constructor (server: ServerEnd) {
    super(server.peer as Socket)
    this.#server = server
  }

  get isDestroyed (): boolean { return this.#server.destroyed }
  get isPausedByServer (): boolean { return this.#server.isPaused() }

  get closeCode (): number | undefined {
    return this.frames().find(({ opcode }) => opcode === 8)?.payload.readUInt16BE()
  }

  /** Sends these bytes as one read of the server, and waits until they have taken effect. */
  async send (...frames: Buffer[]): Promise<void> {
    this.write(Buffer.concat(frames))
    await turns()
  }

  /** Closes the server's socket, as a reset does. */
  reset (): void { this.#server.destroy() }

  stopReading (): void { this.#server.allowWrites(0) }

  /** Reads this many writes of the server, which have at most 64 KiB each. */
  async read (writes = Infinity): Promise<void> {
    this.#server.allowWrites(writes)
    await turns()
  }

  /** Reads one write per second, until the returned function is called or the socket closes. */
  readSlowly (): () => void {
    this.stopReading()
    const timer = setInterval(() => this.#server.allowWrites(1), 1000)
    const stop = (): void => clearInterval(timer)
    this.#server.once('close', stop)
    return stop
  }
}

class ServerEnd extends Duplex {
  readonly peer = new Duplex({
    read () {},
    write: (chunk, _encoding, done) => {
      this.push(chunk)
      done()
    },
    final: (done) => {
      this.push(null)
      done()
    }
  })

  #allowedWrites = Infinity
  #pending: { chunk: Buffer, done: () => void } | undefined

  allowWrites (count: number): void {
    this.#allowedWrites = count
    this.#transmit()
  }

  override _read (): void {}

  override _write (chunk: Buffer, _encoding: string, done: () => void): void {
    if (chunk.length === 0) return done()
    this.#pending = { chunk, done }
    this.#transmit()
  }

  #transmit (): void {
    if (this.#pending === undefined || this.#allowedWrites === 0) return
    const { chunk, done } = this.#pending
    this.#pending = undefined
    this.#allowedWrites--
    this.peer.push(Buffer.from(chunk))
    done()
  }
}
