import type { EventEmitter } from 'node:events'
import { createServer as createHttpServer, type IncomingMessage } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import type { OutgoingFrame } from '../../src/index.ts'
import { WebSocketServer, type WebSocket } from 'ws'
import { answer, answerControl, type Answering, type Life } from './differential.ts'
import type { Teardown } from './server.ts'

interface Target { readonly life: Life, readonly maxPayload: number }

/** Starts a ws server that answers with {@link answer}. Returns its port. */
export async function startReference (
  t: Teardown, tls: object | undefined, find: (request: IncomingMessage) => Target,
  closeTimeout: number
): Promise<number> {
  const server = tls === undefined ? createHttpServer() : createHttpsServer(tls)
  server.on('upgrade', (request, socket, head) => {
    const { life, maxPayload } = find(request)
    const options = { noServer: true, maxPayload, closeTimeout, maxPendingAutoPongs: 1024 }
    new WebSocketServer(options).handleUpgrade(request, socket, head, (websocket) => {
      life.socket = request.socket
      life.socket.on('data', (chunk: Buffer) => { life.read += chunk.length })
      new Reference(websocket, life).listen()
    })
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  return (server.address() as AddressInfo).port
}

type Work = () => unknown

/** The close codes of ws's errors (doc/ws.md). All other errors have 1002. */
const ERROR_CODES: Readonly<Record<string, number>> = {
  WS_ERR_INVALID_UTF8: 1007,
  WS_ERR_UNSUPPORTED_MESSAGE_LENGTH: 1009,
  WS_ERR_UNSUPPORTED_DATA_PAYLOAD_LENGTH: 1009,
  WS_ERR_TOO_MANY_BUFFERED_PARTS: 1008
}

/** One connection of the ws server. It handles messages in order, one at a time. */
class Reference implements Answering {
  readonly websocket: WebSocket
  readonly life: Life
  #waiting: Work[] = []
  readonly #infos = new WeakSet<Work>()
  #busy = false
  #end: string | undefined

  constructor (websocket: WebSocket, life: Life) {
    this.websocket = websocket
    this.life = life
  }

  listen (): void {
    const record = (kind: string, data: Buffer, work: Work): void => this.#do(() => {
      this.life.seen.push(`${kind} ${data.toString('latin1')}`)
      return work()
    })
    this.websocket.on('message', (data: Buffer, binary) => {
      const message = binary ? data : data.toString()
      record(binary ? 'binary' : 'text', data, () => answer(message, this.life, this))
    })
    for (const kind of ['ping', 'pong'] as const) {
      this.websocket.on(kind, (data: Buffer) => record(kind, data, () => answerControl(data, this)))
    }
    // ws closes for a rejected frame just before it emits 'error', and this library in its turn.
    const { _receiver: receiver } = this.websocket as unknown as { _receiver: EventEmitter }
    receiver.prependListener('error', () => { this.websocket.close = () => {} })
    this.websocket.on('error', ({ code = '' }: Error & { code?: string }) => {
      Reflect.deleteProperty(this.websocket, 'close')
      if (!code.startsWith('WS_ERR_')) this.#waiting = []
      else this.#reject(ERROR_CODES[code] ?? 1002)
    })
    this.websocket.on('close', (code, reason) => {
      this.life.ended.push(this.#end ?? `remote ${code} ${reason.toString()}`)
    })
  }

  push (messages: unknown): void {
    for (const message of [messages].flat() as OutgoingFrame[]) {
      if (this.websocket.readyState !== this.websocket.OPEN) return
      if (message.opcode === 'ping') this.websocket.ping(message.data)
      else this.websocket.send(message as never)
    }
  }

  stop (_reason: 'normal', code: number, messages: unknown): void {
    this.push(messages)
    this.#close('normal', code)
  }

  post (info: unknown): void {
    const work = (): void => this.push(info)
    this.#infos.add(work)
    setImmediate(() => this.#do(work))
  }

  pause (): void { this.websocket.pause() }
  resume (): void { this.websocket.resume() }

  /** Closes after the frames that have arrived, but waits for no info behind them. */
  #reject (code: number): void {
    this.#waiting.length = this.#waiting.findLastIndex((work) => !this.#infos.has(work)) + 1
    this.#do(() => this.#close(`error ${code}`, code))
  }

  #close (end: string, code: number): void {
    // ws emits 'error' a tick late, so a FIN behind the rejected frame may have started the close.
    const hasReadFin = this.life.socket?.readableEnded === true
    if (this.websocket.readyState === this.websocket.OPEN || hasReadFin) this.#end ??= end
    this.#waiting = []
    this.websocket.close(code)
  }

  /** Queues work, then runs queued work until an item is async. */
  #do (added?: Work): void {
    if (added !== undefined && this.#end === undefined) this.#waiting.push(added)
    while (!this.#busy && this.#waiting.length > 0) {
      this.#busy = true
      let running: unknown
      try { running = this.#waiting.shift()?.() } catch { this.#close('error 1011', 1011) }
      this.#busy = running instanceof Promise
      if (running instanceof Promise) void running.then(() => { this.#busy = false; this.#do() })
    }
  }
}
