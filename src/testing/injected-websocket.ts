import type { Duplex } from 'node:stream'
import type { WebSocketLike } from '../client/types.ts'
import {
  buildClosePayload, InvalidClosePayload, readClosePayload
} from '../server/protocol/close-payload.ts'
import { closeCodes } from '../wire/close-codes.ts'
import { buildClientFrame, ServerFrames, type FrameKind, type WholeFrame } from './client-frames.ts'
import type { AnyApp } from './connect.ts'
import { openStream } from './memory-stream.ts'
import { turn } from './real-time.ts'
import { Transcript } from './transcript.ts'
import type { ClosedWith } from './types.ts'
import { askForUpgrade, type Answer, type UpgradeOptions } from './upgrade.ts'

const CONNECTING = 0
const OPEN = 1
const CLOSING = 2
const CLOSED = 3

/** Completes a URL that is only a path. */
const BASE = 'ws://localhost/'

type App = Pick<AnyApp, 'server' | 'ready'>
type Listener<Event> = ((event: Event) => void) | null

/**
 * The part of the WebSocket API that the client uses, on an in-memory stream. Each event has its
 * own turn of the event loop, as in a browser, although the stream can answer synchronously.
 */
export class InjectedWebSocket implements WebSocketLike {
  readyState = CONNECTING
  protocol = ''
  onopen: Listener<object> = null
  onmessage: Listener<{ readonly data: string | ArrayBuffer }> = null
  onerror: Listener<{ readonly message: string, readonly error: unknown }> = null
  onclose: Listener<ClosedWith> = null
  readonly #frames = new ServerFrames()
  #stream: Duplex | undefined
  #closedWith: ClosedWith = { code: closeCodes.abnormal, reason: '' }

  constructor (app: App, url: string | URL, options: UpgradeOptions) {
    this.#open(app, new URL(url, BASE), options).catch((error: Error) => this.#fail(error))
  }

  get bufferedAmount (): number { return this.#stream?.writableLength ?? 0 }

  send (data: string | Uint8Array): void {
    if (this.readyState !== OPEN) return
    this.#write(typeof data === 'string' ? 'text' : 'binary', Buffer.from(data as string))
  }

  close (code?: number, reason = ''): void {
    if (this.readyState === OPEN) {
      this.#sendClose(code === undefined ? Buffer.alloc(0) : buildClosePayload(code, reason))
    } else if (this.readyState === CONNECTING) {
      this.readyState = CLOSING
      this.#stream?.destroy()
      inNextTurn(() => this.#end())
    }
  }

  async #open (app: App, url: URL, { headers, ...options }: UpgradeOptions): Promise<void> {
    await app.ready()
    if (this.readyState !== CONNECTING) return
    const [stream] = openStream(app)
    this.#stream = stream
    const target = { createConnection: () => stream as never, path: url.pathname + url.search }
    // The client has a timeout of its own.
    const request = { ...options, headers: { host: url.host, ...headers }, timeoutMs: Infinity }
    const answer = await askForUpgrade(target, false, request, new Transcript().expectation())
    // The text of `ws`, in which the client finds the status.
    if (answer.refused) throw new Error(`Unexpected server response: ${answer.refused.statusCode}`)
    this.#listen(answer)
  }

  #listen ({ socket, head, headers }: Answer): void {
    inNextTurn(() => {
      if (this.readyState !== CONNECTING) return
      this.readyState = OPEN
      this.protocol = headers['sec-websocket-protocol'] ?? ''
      this.onopen?.({})
    })
    const read = (chunk: Buffer): void => {
      for (const frame of this.#frames.push(chunk)) inNextTurn(() => this.#receive(frame))
    }
    read(head)
    socket.on('data', read)
    socket.on('end', () => inNextTurn(() => socket.end()))
    socket.on('error', (error) => this.#fail(error))
    socket.on('close', () => inNextTurn(() => this.#end()))
  }

  #receive ({ kind, payload }: WholeFrame): void {
    if (kind === 'close') {
      const closing = readClosePayload(payload)
      if (!(closing instanceof InvalidClosePayload)) this.#closedWith = closing
      if (this.readyState === OPEN) this.#sendClose(payload)
    }
    if (this.readyState !== OPEN) return
    if (kind === 'ping') this.#write('pong', payload)
    if (kind === 'text') this.onmessage?.({ data: payload.toString() })
    if (kind === 'binary') this.onmessage?.({ data: new Uint8Array(payload).buffer })
  }

  #sendClose (payload: Buffer): void {
    this.readyState = CLOSING
    this.#write('close', payload)
  }

  #write (kind: FrameKind, payload: Buffer): void {
    const frame = buildClientFrame(kind, payload)
    // Otherwise the server's handler would run inside the client's call.
    inNextTurn(() => {
      if (this.#stream?.writable === true) this.#stream.write(frame)
    })
  }

  #fail (error: Error): void {
    this.#stream?.destroy()
    inNextTurn(() => {
      if (this.readyState !== CLOSED) this.onerror?.({ message: error.message, error })
      this.#end()
    })
  }

  #end (): void {
    if (this.readyState === CLOSED) return
    this.readyState = CLOSED
    this.onclose?.(this.#closedWith)
  }
}

function inNextTurn (task: () => void): void {
  void turn().then(task)
}
