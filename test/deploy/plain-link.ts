import { WebSocket } from 'ws'
import type { Random } from '../helpers/random.ts'
import type { Link, Numbered } from './traffic.ts'

const MAX_BACKOFF_MS = 500

interface PendingCall {
  readonly resolve: (result: unknown) => void
  readonly reject: (error: Error) => void
}

/** A client on plain `ws`, which asks for no receipts. */
export class PlainLink implements Link {
  readonly #url: string
  readonly #random: Random
  /** The writes that wait for a connection. */
  readonly #queue: Array<() => void> = []
  /** The calls that were written to the current socket, by ref. */
  readonly #calls = new Map<number, PendingCall>()
  #socket: WebSocket
  #lastRef = 0
  #backoff: NodeJS.Timeout | undefined

  constructor (url: string, random: Random) {
    this.#url = url
    this.#random = random
    this.#socket = this.#connect()
  }

  isOpen (): boolean { return this.#socket.readyState === WebSocket.OPEN }

  send (message: Numbered): 'sent' | 'queued' {
    this.#whenOpen(() => this.#socket.send(JSON.stringify(message)))
    return this.isOpen() ? 'sent' : 'queued'
  }

  call (message: Numbered): Promise<unknown> { return this.#call('save', message) }

  sync (): Promise<unknown> { return this.#call('sync', undefined) }

  close (): void {
    clearTimeout(this.#backoff)
    this.#socket.removeAllListeners('close').terminate()
  }

  #connect (): WebSocket {
    const socket = new WebSocket(this.#url)
    socket.on('open', () => { for (const write of this.#queue.splice(0)) write() })
    socket.on('message', (data) => this.#handleReply(JSON.parse(String(data))))
    socket.on('error', (error) => this.#rejectCalls(error))
    socket.on('close', (code) => {
      this.#rejectCalls(new Error(`closed with ${code}`))
      const reconnect = (): void => { this.#socket = this.#connect() }
      this.#backoff = setTimeout(reconnect, this.#random(MAX_BACKOFF_MS))
    })
    return socket
  }

  #call (path: string, input: unknown): Promise<unknown> {
    const ref = ++this.#lastRef
    return new Promise((resolve, reject) => this.#whenOpen(() => {
      this.#calls.set(ref, { resolve, reject })
      this.#socket.send(JSON.stringify({ $call: path, ref, input }))
    }))
  }

  #whenOpen (write: () => void): void {
    if (this.isOpen()) write()
    else this.#queue.push(write)
  }

  #handleReply (reply: { $reply: number, result?: unknown, error?: object }): void {
    const call = this.#calls.get(reply.$reply)
    if (call === undefined) throw new Error(`unexpected message: ${JSON.stringify(reply)}`)
    this.#calls.delete(reply.$reply)
    if (reply.error === undefined) call.resolve(reply.result)
    else call.reject(new Error(JSON.stringify(reply.error)))
  }

  #rejectCalls (error: Error): void {
    for (const { reject } of this.#calls.values()) reject(error)
    this.#calls.clear()
  }
}
