import type { Duplex } from 'node:stream'
import type { FieldValue, MessageWith } from '../client/contract.ts'
import {
  buildClosePayload, InvalidClosing, readClosePayload
} from '../server/protocol/close-payload.ts'
import { closeCodes } from '../wire/close-codes.ts'
import { isCodec, plainJson, type AnyCodec } from '../wire/codec.ts'
import { Changes } from './changes.ts'
import { buildClientFrame, ServerFrames, type FrameKind, type WholeFrame } from './client-frames.ts'
import { Transcript, type Expectation } from './transcript.ts'
import type { ClosedWith, ExpectOptions, Refusal } from './types.ts'
import type { Answer } from './upgrade.ts'

const MAX_SHOWN = 200

/**
 * The WebSocket client of a test. Each wait rejects with the transcript when the expected event
 * does not come in time or can no longer come.
 */
export class TestConnection<In, Out, F extends string = 'event'> implements AsyncDisposable {
  /**
   * The answer to the upgrade, when it was not the 101. Then the client can neither send nor
   * receive.
   */
  readonly refused: Refusal | undefined
  /** The headers of the answer to the upgrade. */
  readonly headers: Refusal['headers']
  readonly subprotocol: string | null
  /**
   * The stream of the connection: `pause()` simulates a client that does not read, `destroy()` a
   * client that vanishes.
   */
  readonly socket: Duplex
  /** All received messages, also those that the test has taken. */
  readonly received: In[] = []
  readonly #options: Required<Omit<ExpectOptions<string>, 'codec'>>
  readonly #codec: AnyCodec | 'raw'
  #problem: string | undefined
  readonly #transcript = new Transcript()
  readonly #frames = new ServerFrames()
  /** The received messages that the test has not taken yet. */
  readonly #waiting: unknown[] = []
  readonly #events = new Changes()
  #closeSent = false
  #closed: ClosedWith | undefined

  constructor (
    answer: Answer,
    { field = 'event' as F, codec = plainJson, timeoutMs = 3000 }: ExpectOptions<F>
  ) {
    this.refused = answer.refused
    this.headers = answer.headers
    this.subprotocol = answer.headers['sec-websocket-protocol'] as string | undefined ?? null
    this.socket = answer.socket
    this.#options = { field, timeoutMs }
    this.#codec = codec === 'raw' || isCodec(codec)
      ? codec
      : codec[this.subprotocol ?? ''] ?? plainJson
    if (answer.refused === undefined) this.#listen(answer.head)
    else this.#transcript.add(`refused: ${answer.refused.statusCode} ${answer.refused.body}`)
  }

  /** The events so far, one a line. */
  get transcript (): string {
    return this.#transcript.toString()
  }

  /** Prepares the error of an expectation. Its stack begins at the caller of `from`. */
  expectation (from?: (...args: never[]) => unknown): Expectation {
    return this.#transcript.expectation(from)
  }

  send (message: Out): void {
    if (this.#codec !== 'raw') return this.sendRaw(this.#codec.encode(message))
    const { data } = message as { data: string | Uint8Array }
    this.sendRaw(typeof message === 'string' || message instanceof Uint8Array ? message : data)
  }

  /** Sends a frame without encoding: a string as text, bytes as binary. */
  sendRaw (data: string | Uint8Array): void {
    this.#write(typeof data === 'string' ? 'text' : 'binary', Buffer.from(data as string))
  }

  /** Sends a ping. At most 125 bytes. */
  ping (data: string | Uint8Array = ''): void {
    this.#write('ping', Buffer.from(data as string))
  }

  /**
   * Takes the first message that the test has not taken yet. With a value, the first one whose
   * field has this value.
   */
  next (): Promise<In>
  next<V extends FieldValue<In, F>> (value: V): Promise<MessageWith<In, F, V>>
  async next (value?: unknown): Promise<unknown> {
    const { field } = this.#options
    const fits = (message: unknown): boolean =>
      value === undefined ||
      (message as Record<string, unknown> | null | undefined)?.[field] === value
    return this.#take(
      value === undefined ? 'no message' : `no message with the ${field} ${String(value)}`,
      fits
    )
  }

  /** Takes the first message for which the predicate returns true. */
  nextWhere<M extends In> (predicate: (message: In) => message is M): Promise<M>
  nextWhere (predicate: (message: In) => boolean): Promise<In>
  async nextWhere (predicate: (message: In) => boolean): Promise<In> {
    return (await this.#take(
      'no message that the predicate accepts',
      predicate as (message: unknown) => boolean
    )) as In
  }

  /**
   * Resolves when there is no untaken message, none arrives within `ms`, and the connection stays
   * open.
   */
  async silence (ms: number): Promise<void> {
    const fail = this.#transcript.expectation()
    this.#checkOpen(fail)
    const hasMessage = (): boolean => this.#waiting.length > 0
    if (await this.#events.until(ms, () => hasMessage() || this.#closed !== undefined)) {
      throw fail(`${hasMessage() ? 'a message' : 'the end'} within the silence of ${ms} ms`)
    }
  }

  /** The problem for which the client has destroyed its socket: a frame that it cannot parse. */
  get problem (): string | undefined { return this.#problem }

  /**
   * Resolves when the connection has ended, by either side. The time limit starts at the first
   * `await`.
   */
  get closed (): Promise<ClosedWith> {
    const fail = this.#transcript.expectation()
    return {
      [Symbol.toStringTag]: 'Promise',
      then: (...given) => this.#untilClosed(fail).then(...given),
      catch: (...given) => this.#untilClosed(fail).catch(...given),
      finally: (...given) => this.#untilClosed(fail).finally(...given)
    }
  }

  /** Sends a close frame and waits for the end. */
  async close (code: number = closeCodes.normal, reason = ''): Promise<ClosedWith> {
    const fail = this.#transcript.expectation()
    if (!this.#closeSent && this.#closed === undefined) {
      this.#write('close', buildClosePayload(code, reason))
    }
    this.#closeSent = true
    return this.#untilClosed(fail)
  }

  /**
   * Closes the connection in any state. Destroys the socket when the connection does not close in
   * time.
   */
  async [Symbol.asyncDispose] (): Promise<void> {
    if (this.refused === undefined && this.#closed === undefined) await this.close().catch(() => {})
    this.socket.destroy()
  }

  #listen (head: Buffer): void {
    this.#transcript.add('open')
    const end = (): void => this.#end({ code: closeCodes.abnormal, reason: '' })
    this.socket.on('error', () => {}).on('close', end)
    this.socket.on('data', (chunk: Buffer) => this.#read(chunk)).on('end', () => this.socket.end())
    if (head.length > 0) this.#read(head)
  }

  #read (chunk: Buffer): void {
    try {
      for (const frame of this.#frames.push(chunk)) this.#receive(frame)
    } catch (error) {
      const { message } = error as Error
      this.#problem = `the client did not understand a frame: ${message}`
      this.#transcript.add(`← not understood: ${message}`)
      this.socket.destroy()
    }
    this.#events.check()
  }

  #receive ({ kind, payload }: WholeFrame): void {
    if (kind === 'close') return this.#receiveClose(payload)
    this.#transcript.add(`← ${kind === 'text' ? '' : `${kind} `}${show(kind, payload)}`)
    if (kind === 'ping') this.#write('pong', payload)
    if (kind !== 'text' && kind !== 'binary') return
    for (const message of this.#decode(kind, payload)) {
      this.received.push(message as In)
      this.#waiting.push(message)
    }
  }

  #receiveClose (payload: Buffer): void {
    const closing = readClosePayload(payload)
    if (closing instanceof InvalidClosing) throw new Error(closing.problem)
    if (!this.#closeSent) this.#write('close', payload)
    this.#closeSent = true
    this.#end(closing)
  }

  #decode (kind: 'text' | 'binary', payload: Buffer): readonly unknown[] {
    const codec = this.#codec
    const data = kind === 'text' ? payload.toString() : payload
    if (codec === 'raw') return [data]
    if (codec.opcode !== undefined && codec.opcode !== kind) {
      throw new Error(`a ${kind} frame, but the codec reads ${codec.opcode} (option \`codec\`)`)
    }
    try {
      return [...codec.decodeAll?.(data as never) ?? [codec.decode?.(data as never)]]
    } catch (error) {
      // A route without schemas sends any text.
      if (codec === plainJson) return [data]
      throw new Error(`${(error as Error).message} (option \`codec\`)`, { cause: error })
    }
  }

  #end (closed: ClosedWith): void {
    if (this.#closed !== undefined) return
    this.#closed = closed
    this.#transcript.add(`closed ${closed.code} ${closed.reason}`)
    this.#events.check()
  }

  #write (kind: FrameKind, payload: Buffer): void {
    const fail = this.#transcript.expectation()
    this.#checkOpen(fail)
    if (this.#closed !== undefined) throw fail('nothing can be sent: the connection has ended')
    if (kind !== 'pong') {
      this.#transcript.add(`→ ${kind === 'text' ? '' : `${kind} `}${show(kind, payload)}`)
    }
    this.socket.write(buildClientFrame(kind, payload))
  }

  #checkOpen (fail: Expectation): void {
    if (this.refused !== undefined) throw fail('the upgrade was refused')
  }

  async #take (what: string, fits: (message: unknown) => boolean): Promise<unknown> {
    const fail = this.#transcript.expectation()
    this.#checkOpen(fail)
    const { timeoutMs } = this.#options
    let taken: unknown[] = []
    const take = (): boolean => {
      const at = this.#waiting.findIndex((message) => fits(message))
      if (at >= 0) taken = this.#waiting.splice(at, 1)
      return at >= 0 || this.#closed !== undefined
    }
    const isOver = await this.#events.until(timeoutMs, take)
    if (taken.length > 0) return taken[0]
    throw fail(isOver ? `${what} before the end` : `${what} within ${timeoutMs} ms`)
  }

  async #untilClosed (fail: Expectation): Promise<ClosedWith> {
    this.#checkOpen(fail)
    const { timeoutMs } = this.#options
    await this.#events.until(timeoutMs, () => this.#closed !== undefined)
    if (this.#closed === undefined) throw fail(`the connection did not end within ${timeoutMs} ms`)
    return this.#closed
  }
}

function show (kind: FrameKind, payload: Buffer): string {
  if (kind === 'text') return payload.toString('utf8', 0, MAX_SHOWN * 4)
  if (kind === 'close') {
    return `${payload.length < 2 ? '' : payload.readUInt16BE()} ${payload.toString('utf8', 2)}`
  }
  return `${payload.length} bytes ${payload.toString('hex', 0, 32)}`
}
