import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { readFrame, type ServerFrame } from './frames.ts'
import type { Teardown } from './server.ts'

export { binary, closeFrame, frame, text } from './frames.ts'

export type Headers = Readonly<Record<string, string | readonly string[] | undefined>>

/**
 * Builds the head of a valid upgrade request. Undefined omits a header, and an array repeats it.
 */
export function handshake (
  path: string, headers: Headers = {}, line = `GET ${path} HTTP/1.1`
): string {
  const all: Headers = {
    Host: '127.0.0.1',
    Upgrade: 'websocket',
    Connection: 'Upgrade',
    'Sec-WebSocket-Key': 'dGhlIHNhbXBsZSBub25jZQ==',
    'Sec-WebSocket-Version': '13',
    ...headers
  }
  const lines = Object.entries(all).flatMap(([name, value]) =>
    value === undefined ? [] : [value].flat().map((one) => `${name}: ${one}`))
  return [line, ...lines, '', ''].join('\r\n')
}

/** A TCP client that keeps all received bytes. */
export class RawClient {
  readonly socket: Socket
  readonly ended: Promise<void>
  /** The number of received bytes. Cheaper than `bytes.length`. */
  size = 0
  /** The HTTP responses up to and including the 101, once it has arrived. */
  head = ''
  #chunks: Buffer[] = []
  readonly #frames: ServerFrame[] = []
  /** The trailing bytes of an incomplete frame, and the length that the frame needs. */
  #rest: Buffer[] = []
  #restBytes = 0
  #needed = 1

  constructor (socket: Socket) {
    this.socket = socket
    socket.on('data', (chunk: Buffer) => {
      this.size += chunk.length
      this.#restBytes += chunk.length
      this.#chunks.push(chunk)
      this.#rest.push(chunk)
    })
    socket.on('error', () => {})
    this.ended = new Promise((resolve) => socket.on('close', () => resolve()))
  }

  get bytes (): Buffer {
    const bytes = Buffer.concat(this.#chunks)
    this.#chunks = [bytes]
    return bytes
  }

  /** Replaces the received bytes, to look only at later ones. */
  set bytes (bytes: Buffer) {
    // Finds the end of the head, when it has arrived.
    if (this.head === '') this.frames()
    this.#chunks = [bytes]
    this.#rest = [bytes]
    this.#restBytes = bytes.length
    this.#frames.length = 0
    this.#needed = 1
  }

  get text (): string { return this.bytes.toString('latin1') }

  get status (): number {
    return Number(/^HTTP\/1\.1 (\d+)/.exec(this.bytes.toString('latin1', 0, 16))?.[1])
  }

  /**
   * Checks `condition` after each read. Rejects if the socket closes first, or after `timeoutMs`.
   */
  async until (condition: (client: RawClient) => boolean, timeoutMs = 20_000): Promise<this> {
    const signal = AbortSignal.timeout(timeoutMs)
    while (!condition(this)) {
      if (this.socket.readableEnded || this.socket.destroyed) {
        throw new Error(`TCP ended before; got ${JSON.stringify(this.text.slice(0, 300))}`)
      }
      await Promise.race([once(this.socket, 'data', { signal }), this.ended])
    }
    return this
  }

  write (data: string | Uint8Array): this {
    this.socket.write(data)
    return this
  }

  /** The complete server frames after the 101. */
  frames (): ServerFrame[] {
    if (this.#restBytes < this.#needed) return [...this.#frames]
    let rest = Buffer.concat(this.#rest)
    if (this.head === '') {
      const at = rest.indexOf('HTTP/1.1 101 ')
      const end = at === -1 ? 0 : rest.indexOf('\r\n\r\n', at) + 4
      if (end < 4) return []
      this.head = rest.toString('latin1', 0, end)
      rest = rest.subarray(end)
    }
    let frame = readFrame(rest)
    for (; typeof frame !== 'number'; frame = readFrame(rest)) {
      this.#frames.push(frame)
      rest = rest.subarray(frame.size)
    }
    this.#rest = [rest]
    this.#restBytes = rest.length
    this.#needed = frame
    return [...this.#frames]
  }
}

const OPCODES: Readonly<Record<number, string>> = { 1: 'text', 2: 'binary', 9: 'ping', 10: 'pong' }

/** Describes the frames of the server: `text hello`, `pong`, `close 1000 bye`, `close`. */
export function wire (client: RawClient): string[] {
  return client.frames().map(({ opcode, payload }) => {
    if (opcode !== 8) return `${OPCODES[opcode] ?? opcode} ${payload.toString()}`.trimEnd()
    return payload.length === 0
      ? 'close'
      : `close ${payload.readUInt16BE()} ${payload.toString('utf8', 2)}`.trimEnd()
  })
}

export async function wireUntilClose (client: RawClient): Promise<string[]> {
  await client.until(() => client.frames().some(({ opcode }) => opcode === 8))
  return wire(client)
}

export async function connectRaw (
  t: Teardown,
  port: number,
  { allowHalfOpen = false } = {}
): Promise<RawClient> {
  const socket = connect({ port, host: '127.0.0.1', allowHalfOpen })
  t.teardown(() => socket.destroy())
  await once(socket, 'connect')
  return new RawClient(socket)
}

export async function openRaw (
  t: Teardown,
  port: number,
  { path = '/', compress = false, allowHalfOpen = false } = {}
): Promise<RawClient> {
  const client = await connectRaw(t, port, { allowHalfOpen })
  client.write(
    handshake(path, compress ? { 'Sec-WebSocket-Extensions': 'permessage-deflate' } : {})
  )
  return client.until(({ status, text }) => status === 101 && text.includes('\r\n\r\n'))
}

export async function connectRawTls (t: Teardown, port: number): Promise<RawClient> {
  const socket = connectTls({ port, host: '127.0.0.1', rejectUnauthorized: false })
  t.teardown(() => socket.destroy())
  await once(socket, 'secureConnect')
  return new RawClient(socket)
}

/** A parsed HTTP response, with lower-case header names and one value per header line. */
export interface Answer { status: number, headers: Record<string, string[]>, body: string }

/** Parses HTTP responses. A body ends after Content-Length bytes, or at the end of the input. */
export function parseAnswers (text: string): Answer[] {
  const answers: Answer[] = []
  for (let at = 0; at < text.length;) {
    const end = text.indexOf('\r\n\r\n', at)
    if (end === -1) break
    const [line = '', ...lines] = text.slice(at, end).split('\r\n')
    const headers: Record<string, string[]> = {}
    for (const one of lines) {
      const colon = one.indexOf(':')
      const name = one.slice(0, colon).toLowerCase()
      headers[name] = [...headers[name] ?? [], one.slice(colon + 1).trim()]
    }
    const status = Number(line.split(' ')[1])
    const length =
      status < 200 && status !== 101 ? 0 : Number(headers['content-length']?.[0] ?? text.length)
    const body = text.slice(end + 4, end + 4 + length)
    answers.push({ status, headers, body })
    at = end + 4 + body.length
  }
  return answers
}

/** Sends the bytes, waits for the socket to close, and returns the single response. */
export async function exchange (
  t: Teardown,
  port: number,
  bytes: string | Uint8Array,
  timeoutMs = 20_000
): Promise<Answer> {
  const client = (await connectRaw(t, port)).write(bytes)
  if (!client.socket.closed) {
    await once(client.socket, 'close', { signal: AbortSignal.timeout(timeoutMs) })
  }
  const answers = parseAnswers(client.text)
  if (answers.length !== 1) {
    throw new Error(`${answers.length} answers: ${JSON.stringify(client.text.slice(0, 1000))}`)
  }
  return answers[0] as Answer
}
