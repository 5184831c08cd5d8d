import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { constants, inflateRawSync } from 'node:zlib'
import type { ServerFrame } from '../helpers/frames.ts'
import {
  handshake as buildHandshake, parseAnswers, RawClient, type Headers
} from '../helpers/raw.ts'
import { close, PONG, frame } from './bytes.ts'

export interface Address {
  readonly host: string
  readonly port: number
  readonly path: string
  readonly deflate: boolean
}

/** Bytes to send, a string to send with PATH replaced by the endpoint's path, or an action. */
export type Step = string | Uint8Array | ((peer: Peer) => unknown)

/** The server does not support what the case needs. */
export class NotSupported extends Error {}

/** Keeps a failing case from hanging. */
const HANG_TIMEOUT_MS = 20_000
const TAIL = Buffer.from([0, 0, 0xff, 0xff])

/** A raw client that performs scripted steps, and summarizes what it receives. */
export class Peer {
  readonly address: Address
  readonly habit: 'stubborn' | 'holds' | undefined
  readonly client: RawClient
  echoes = 0
  /** The close frame, and frames that a server may not send. */
  readonly #others: string[] = []
  readonly #echoed: string[] = []
  #echoedBytes = 0
  #pings = 0
  #pongs = 0
  #read = 0
  #trickle: NodeJS.Timeout | undefined

  /** A `stubborn` peer never responds to a close frame. One that `holds` never sends a FIN. */
  constructor (address: Address, habit?: 'stubborn' | 'holds') {
    this.address = address
    this.habit = habit
    const { host, port } = address
    this.client = new RawClient(
      connect({ host, port, allowHalfOpen: habit === 'holds', noDelay: true })
    )
    this.socket.on('data', () => this.#readFrames())
    // A peer that keeps its side open notices the end only when it sends more bytes.
    this.socket.on('end', () => {
      if (habit === 'holds') this.#trickle = setInterval(() => this.socket.write(frame(PONG)), 50)
    })
    this.socket.on('close', () => clearInterval(this.#trickle))
  }

  get socket (): Socket { return this.client.socket }
  get isClosing (): boolean { return this.#others.length > 0 }

  async perform (steps: readonly Step[]): Promise<void> {
    if (this.socket.connecting) {
      await Promise.race([once(this.socket, 'connect'), once(this.socket, 'close')])
    }
    for (const step of steps) {
      if (typeof step === 'function') await step(this)
      else {
        const { path } = this.address
        await this.write(typeof step === 'string' ? step.replaceAll('PATH', path) : step)
      }
    }
  }

  /**
   * Resolves when more can be written, when the socket closes, or when the server stops reading.
   */
  async write (bytes: string | Uint8Array): Promise<void> {
    if (!this.socket.writable || this.socket.write(bytes)) return
    const signal = AbortSignal.timeout(8000)
    await Promise.race([once(this.socket, 'drain', { signal }).catch(() => {}), this.client.ended])
  }

  /** Resolves when `condition` is true, the socket closes, or the timeout expires. */
  async until (condition: () => boolean): Promise<void> {
    const signal = AbortSignal.timeout(HANG_TIMEOUT_MS)
    while (!condition() && !this.socket.closed && !signal.aborted) {
      await Promise.race([once(this.socket, 'data', { signal }).catch(() => {}), this.client.ended])
    }
  }

  destroy (): void {
    clearInterval(this.#trickle)
    this.socket.destroy()
  }

  /** A summary of what has arrived, such as `echo "hello", a pong, close 1000, TCP ends`. */
  get received (): string {
    const { client } = this
    const http = client.head === '' ? client.text : client.head
    const status = parseAnswers(http).map((answer) => answer.status).join(', ')
    const words = [
      ...this.echoes > 3
        ? [`${this.echoes} echoes (${this.#echoedBytes} bytes)`]
        : this.#echoed.map((message) => `echo ${JSON.stringify(message)}`),
      ...count(this.#pongs, 'pong'), ...count(this.#pings, 'ping'), ...this.#others
    ]
    if (status !== '101' || words.length === 0) words.unshift(status === '' ? 'nothing' : status)
    return [...words, this.socket.closed ? 'TCP ends' : 'TCP stays open'].join(', ')
  }

  #readFrames (): void {
    const frames = this.client.frames()
    for (const one of frames.slice(this.#read)) this.#take(one)
    this.#read = frames.length
  }

  #take ({ opcode, fin, masked, compressed, payload }: ServerFrame): void {
    if (masked || !fin || opcode === 0) this.#others.push(`an invalid frame with opcode ${opcode}`)
    else if (opcode === 9) this.#pings++
    else if (opcode === PONG) this.#pongs++
    else if (opcode === 8) {
      this.#others.push(`close ${payload.length === 0 ? 1005 : payload.readUInt16BE()}`)
      if (this.habit !== 'stubborn' && this.socket.writable) this.socket.write(close(1000))
    } else {
      const data = compressed ? inflate(payload) : payload
      this.echoes++
      this.#echoedBytes += data.length
      if (this.echoes <= 3) this.#echoed.push(describeMessage(data, opcode === 1))
    }
  }
}

/** Decompresses a message (RFC 7692 §7.2.2). The handshake asked for no context takeover. */
function inflate (payload: Buffer): Buffer {
  return inflateRawSync(Buffer.concat([payload, TAIL]), { finishFlush: constants.Z_SYNC_FLUSH })
}

function describeMessage (data: Buffer, text: boolean): string {
  if (data.length > 24) return `(${data.length} bytes)`
  return text ? data.toString() : `0x${data.toString('hex')}`
}

function count (n: number, word: string): string[] {
  return n === 0 ? [] : [n === 1 ? `a ${word}` : `${n} ${word}s`]
}

/** The head of an upgrade request to the endpoint. */
export function handshake (headers: Headers = {}, line?: string): (peer: Peer) => string {
  return ({ address: { host, port, path, deflate } }) => {
    const extensions = deflate ? 'permessage-deflate; server_no_context_takeover' : undefined
    const own = { Host: `${host}:${port}`, 'Sec-WebSocket-Extensions': extensions }
    return buildHandshake(path, { ...own, ...headers }, line?.replaceAll('PATH', path))
  }
}

/** Sends an upgrade request, followed by `behind` in the same packet. */
export function ask (headers?: Headers, line?: string, behind: Uint8Array = Buffer.alloc(0)): Step {
  return (peer) =>
    peer.write(Buffer.concat([Buffer.from(handshake(headers, line)(peer), 'latin1'), behind]))
}

/** Opens a connection: waits for the 101. */
export const open: Step = async (peer) => {
  await peer.write(handshake()(peer))
  await peer.until(() => peer.client.text.includes('\r\n\r\n'))
  const { status, text } = peer.client
  if (
    peer.address.deflate && status === 101 &&
    !/\r\nsec-websocket-extensions: *permessage-deflate/i.test(text)
  ) throw new NotSupported('no permessage-deflate')
}

/** Sends the same bytes repeatedly, as fast as the server reads, until the socket closes. */
export function flood (bytes: Uint8Array, repeat: number): Step {
  return async (peer) => {
    for (let i = 0; i < repeat && peer.socket.writable; i++) {
      await peer.write(bytes)
      // Lets this peer read, and other peers run.
      if (i % 16 === 15) await nextTurn()
    }
  }
}

/** Sends one byte per event loop turn. */
export function drip (bytes: Uint8Array | ((peer: Peer) => string)): Step {
  return async (peer) => {
    for (const byte of Buffer.from(typeof bytes === 'function' ? bytes(peer) : bytes)) {
      await peer.write(Buffer.from([byte]))
      await nextTurn()
    }
  }
}

export const fin: Step = ({ socket }) => { socket.end() }

/** Resets the TCP connection once all bytes are sent. */
export const reset: Step = async ({ socket }) => {
  if (socket.writableLength > 0) await new Promise((resolve) => socket.write('', resolve))
  socket.resetAndDestroy()
}

export const stopReading: Step = ({ socket }) => { socket.pause() }
export const startReading: Step = ({ socket }) => { socket.resume() }
export const untilClose: Step = (peer) => peer.until(() => peer.isClosing)

export function untilEchoes (count: number): Step {
  return (peer) => peer.until(() => peer.echoes >= count)
}
