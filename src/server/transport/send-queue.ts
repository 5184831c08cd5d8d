import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { compact, copyUnpooled } from '../bytes.ts'
import type { TickTask } from '../event-loop.ts'
import { deflateMessage, type Deflate } from '../protocol/deflate.ts'
import { FIRST_BYTES, RSV1 } from '../protocol/frame-header.ts'
import type { OutgoingFrame } from '../../wire/frame.ts'
import { PreparedBatch } from './prepared-batch.ts'
import { PreparedMessage } from './prepared-message.ts'
import { countTaken, ProgressTimeout, SLOW_PEER_MS } from './progress.ts'
import type { SendQueueOwner } from './send-queue-owner.ts'
import { WAITING_OVERHEAD, WaitingMessages, type WaitingMessage } from './waiting-messages.ts'
import { MAX_BATCH_BYTES, type BatchWriter } from './write-batcher.ts'

/** Limit of unread pongs, as in ws: 128 KiB of pongs of maximum size. */
const MAX_UNREAD_PONGS = 1024

/**
 * Everything that one connection sends, in order: results, broadcasts, pongs, the close frame.
 *
 * Bytes wait in one of two places: in the batch of their tick, and then in the socket. Broadcasts
 * are kept as references in `#broadcasts`; when another frame follows, they are copied in front of
 * it. There is room while at most `maxBufferedBytes` wait there. Without room `slowPeer` decides:
 *
 * | `slowPeer` | a message of a result | another message       | the next letter           |
 * | ---------- | --------------------- | --------------------- | ------------------------- |
 * | `close`    | waits in `#waiting`   | closes the connection | waits when a result waits |
 * | `drop`     | is dropped            | is dropped            | is handled                |
 * | `wait`     | is sent               | waits in `#waiting`   | waits                     |
 *
 * With `drop` the rest of a result waits only when there was room for its first message, and all of
 * them can never fit. Other messages may wait behind a result that waits.
 */
export class SendQueue implements BatchWriter, TickTask {
  /** Messages dropped so far (`slowPeer: 'drop'`). */
  droppedMessages = 0
  /** Messages and bytes written to the socket so far. */
  messagesSent = 0
  bytesSent = 0
  readonly socket: Duplex
  readonly #owner: SendQueueOwner
  /** Undefined when permessage-deflate was not negotiated. */
  readonly deflate: Deflate | undefined
  #open = true
  #broadcasts: PreparedBatch | undefined
  #scheduled = false
  /** There was no room for a broadcast of this tick (`slowPeer: 'close'`). */
  #isTooSlow = false
  /** The owner has been notified that the peer is slow. */
  #isReportedSlow = false
  /** While it exists, messages go behind those that wait in it. */
  #waiting: WaitingMessages | undefined
  /** With `close`: ends the connection when the peer stops taking a result. */
  #patience: ProgressTimeout | undefined
  /** Number of writes that were made behind unsent bytes, and are not sent yet. */
  #waitingWrites = 0
  #unreadPongs = 0
  #onSent: ((error?: Error | null) => void) | undefined
  #waiters: Array<(drained: boolean) => void> | undefined

  constructor (socket: Duplex, owner: SendQueueOwner, deflate: Deflate | undefined) {
    this.socket = socket
    this.#owner = owner
    this.deflate = deflate
  }

  /** True while frames are accepted: neither side has closed, and the socket is writable. */
  get open (): boolean { return this.#open }

  /** Bytes that were accepted and have not been sent. */
  get bufferedBytes (): number {
    return this.socket.writableLength + this.#owner.appIo.batcher.lengthOf(this) +
      (this.#broadcasts?.length ?? 0) + (this.#waiting?.bytes ?? 0)
  }

  /** Bytes that the peer has taken so far. -1: none wait for it. */
  get bytesTaken (): number { return countTaken(this.socket, this.bytesSent) }

  /** No other letter may be handled before `drained` resolves. */
  get overHighWaterMark (): boolean {
    if (!this.#open) return false
    switch (this.#owner.limits.slowPeer) {
      case 'close': return this.#waiting !== undefined
      case 'drop': return false
      case 'wait': return !this.#hasRoom()
    }
  }

  /**
   * Sends the messages of a callback's result. So a peer that never reads costs at most one result
   * and twice `maxBufferedBytes`.
   */
  sendResult (frames: OutgoingFrame | readonly OutgoingFrame[]): void {
    const { slowPeer, maxBufferedBytes } = this.#owner.limits
    const drops =
      slowPeer === 'drop' && (!this.#hasRoom() || sizeOf(frames) <= maxBufferedBytes)
    if (!Array.isArray(frames)) return this.#sendPart(frames as OutgoingFrame, drops)
    for (const frame of frames as readonly OutgoingFrame[]) this.#sendPart(frame, drops)
  }

  #sendPart (frame: OutgoingFrame, drops: boolean): void {
    if (!this.#open) return
    if (drops && !this.#hasRoom()) return this.drop(1)
    if (this.#waiting !== undefined) return this.#keep(withOwnBytes(frame))
    this.#add(frame)
    if (!drops && this.#owner.limits.slowPeer !== 'wait' && this.#isOverfull()) this.#waitForPeer()
  }

  #waitForPeer (): void {
    const { limits: { slowPeer }, appIo: { loop } } = this.#owner
    this.#waiting = new WaitingMessages()
    if (slowPeer !== 'close') return
    this.#patience = new ProgressTimeout(this, loop, SLOW_PEER_MS, Infinity, () => {
      this.#endWaiting()
      this.#owner.closeSlowPeer(this.bufferedBytes)
    })
  }

  #endWaiting (): void {
    this.#waiting = undefined
    this.#patience?.stop()
    this.#patience = undefined
  }

  /** Sends messages that are not part of a callback's result. False: one of them is lost. */
  sendNow (frames: OutgoingFrame | readonly OutgoingFrame[]): boolean {
    if (!Array.isArray(frames)) return this.#sendNow(frames as OutgoingFrame)
    let sent = true
    for (const frame of frames as readonly OutgoingFrame[]) sent = this.#sendNow(frame) && sent
    return sent
  }

  #sendNow (frame: OutgoingFrame): boolean {
    if (!this.#open) return false
    if (this.#hasRoom()) this.#add(frame)
    else if (this.#mayWait()) this.#keep(new PreparedMessage(frame).frame(this.deflate))
    else return this.#refuse()
    return true
  }

  /**
   * Sends a message that is sent to many connections. Runs no code of the application, so a
   * broadcast reaches all subscribers before anything else happens.
   */
  broadcast (message: PreparedMessage): void {
    if (!this.#open) return
    if (this.#hasRoom()) this.#take(message.frame(this.deflate))
    else if (this.#mayWait()) this.#keep(message.frame(this.deflate))
    else if (this.#owner.limits.slowPeer !== 'close') this.#refuse()
    else {
      this.#isTooSlow = true
      this.#schedule()
    }
  }

  /** Sends a message only if `drained` would resolve with true at once. */
  offer (message: PreparedMessage): boolean {
    const isReady = this.#open && this.#waiting === undefined && this.#isHalfEmpty
    if (isReady) this.#take(message.frame(this.deflate))
    return isReady
  }

  #hasRoom (): boolean { return this.#waiting === undefined && !this.#isOverfull() }

  /** With `wait` each message may wait, otherwise only behind a result. */
  #mayWait (): boolean {
    const { slowPeer, maxBufferedBytes, maxMailboxLength, maxMailboxBytes } = this.#owner.limits
    const { length = 0, bytes = 0, costOfOthers = Infinity } = this.#waiting ?? {}
    return slowPeer === 'wait'
      ? length < maxMailboxLength && bytes < maxMailboxBytes
      : costOfOthers < maxBufferedBytes
  }

  #keep (message: WaitingMessage): void {
    (this.#waiting ??= new WaitingMessages()).push(message)
    this.#awaitWrite()
  }

  #refuse (): false {
    switch (this.#owner.limits.slowPeer) {
      case 'close': this.#owner.closeSlowPeer(this.bufferedBytes); break
      case 'drop': this.drop(1); break
      case 'wait': this.#owner.messageRefused()
    }
    return false
  }

  /** Sends a ping of the heartbeat, regardless of the limits. */
  ping (): void {
    if (this.#open) this.#addFrame(FIRST_BYTES.ping, '')
  }

  /**
   * Answers a ping (RFC 6455 §5.5.3), regardless of the limits for messages. A string answers a
   * ping that is a text.
   */
  pong (data: Buffer | string): void {
    if (!this.#open) return
    if (this.socket.writableLength > 0) {
      if (++this.#unreadPongs > MAX_UNREAD_PONGS) return this.#owner.pongsUnread()
      this.socket.write('', () => { this.#unreadPongs-- })
    }
    this.#addFrame(typeof data === 'string' ? FIRST_BYTES.text : FIRST_BYTES.pong, data)
  }

  /** Sends the close frame behind all accepted frames, and accepts no more. */
  close (payload: Uint8Array): void {
    if (!this.#open) return
    this.#sendWaiting(true)
    this.#addFrame(FIRST_BYTES.close, payload)
    this.end()
  }

  /** Writes all accepted frames, and accepts no more. */
  end (): void {
    if (this.#open) this.#sendWaiting(true)
    this.flush()
    this.stop()
  }

  /** Accepts no more frames, and drops those that were not written. */
  stop (): void {
    this.#open = false
    this.#broadcasts = undefined
    this.#endWaiting()
    this.#resolveWaiters(false)
    this.#reportCaughtUp()
  }

  /** Writes the frames that wait for the end of this tick. */
  flush (): void {
    const { batcher } = this.#owner.appIo
    const broadcasts = this.#takeBroadcasts()
    if (batcher.lengthOf(this) > 0) {
      if (broadcasts !== undefined) batcher.addFramed(this, broadcasts.bytes)
      batcher.flush()
    } else if (broadcasts !== undefined) {
      // A small batch is a view of Node's buffer pool, which a queued write would keep alive.
      this.write(this.socket.writableLength > 0 ? compact(broadcasts.bytes) : broadcasts.bytes)
    }
  }

  endTick (): void {
    this.#scheduled = false
    if (!this.#open) return
    if (this.#isTooSlow) this.#refuse()
    else this.flush()
  }

  /** Called by the batcher. */
  write (bytes: Uint8Array): void {
    // Its 'close' event is still to come. A handler that sends in a loop must learn it at once.
    if (this.socket.destroyed) return this.stop()
    this.bytesSent += bytes.length
    this.#owner.telemetry.bytesSent += bytes.length
    const sent = this.#countWrite()
    // Only a socket of Node tells how much of a write the peer has taken, so other streams get
    // parts.
    let rest = bytes
    while (rest.length > MAX_BATCH_BYTES && !(this.socket instanceof Socket)) {
      this.socket.write(rest.subarray(0, MAX_BATCH_BYTES))
      rest = rest.subarray(MAX_BATCH_BYTES)
    }
    this.socket.write(rest, sent)
  }

  /**
   * Resolves with true when at most half of `maxBufferedBytes` waits, and with false when the
   * connection ends before that.
   */
  async drained (): Promise<boolean> {
    if (!this.#open) return false
    this.flush()
    if (this.#waiting === undefined && this.#isHalfEmpty) {
      await this.#owner.appIo.loop.share()
      return this.#open
    }
    return await new Promise((resolve) => {
      (this.#waiters ??= []).push(resolve)
      this.#awaitWrite()
    })
  }

  /** Bytes and overhead of what is in the socket, or will be at the end of the tick. */
  get #sendingCost (): number {
    return this.socket.writableLength + this.#owner.appIo.batcher.lengthOf(this) +
      (this.#broadcasts?.length ?? 0) + this.#waitingWrites * WAITING_OVERHEAD
  }

  get #isHalfEmpty (): boolean {
    return this.#sendingCost * 2 <= this.#owner.limits.maxBufferedBytes
  }

  /** True when more than `maxBufferedBytes` wait for the peer. Reports when that begins. */
  #isOverfull (): boolean {
    const { maxBufferedBytes } = this.#owner.limits
    if (this.#sendingCost <= maxBufferedBytes) return false
    // Bytes that only wait for the end of the tick do not count. Only a socket of Node is flushed:
    // writing to another stream may run foreign code.
    if (this.socket instanceof Socket) this.flush()
    const cost = this.socket.writableLength + this.#waitingWrites * WAITING_OVERHEAD
    if (cost <= maxBufferedBytes) return false
    if (!this.#isReportedSlow) {
      this.#isReportedSlow = true
      this.#owner.peerIsSlow()
      this.#awaitWrite()
    }
    return true
  }

  #reportCaughtUp (): void {
    if (!this.#isReportedSlow) return
    this.#isReportedSlow = false
    this.#owner.peerHasCaughtUp()
  }

  /** Counts dropped messages. */
  drop (messages: number): void {
    this.droppedMessages += messages
    this.#owner.telemetry.messagesDropped += messages
  }

  #countSent (messages: number): void {
    this.messagesSent += messages
    this.#owner.telemetry.messagesSent += messages
  }

  /** Removes and counts the broadcasts that are to be written now. */
  #takeBroadcasts (): PreparedBatch | undefined {
    const broadcasts = this.#broadcasts
    this.#broadcasts = undefined
    if (broadcasts !== undefined) this.#countSent(broadcasts.count)
    return broadcasts
  }

  #add ({ opcode, data }: OutgoingFrame): void {
    if (opcode !== 'ping') this.#countSent(1)
    const { deflate } = this
    const deflates = deflate !== undefined && opcode !== 'ping' &&
      Buffer.byteLength(data) >= deflate.threshold
    if (!deflates) this.#addFrame(FIRST_BYTES[opcode], data)
    else this.#addFrame(FIRST_BYTES[opcode] | RSV1, deflateMessage(data, deflate.windowBits))
  }

  #addFrame (firstByte: number, data: string | Uint8Array): void {
    const { batcher } = this.#owner.appIo
    const broadcasts = this.#takeBroadcasts()
    if (broadcasts !== undefined) batcher.addFramed(this, broadcasts.bytes)
    if (typeof data === 'string') batcher.addText(this, firstByte, data)
    else batcher.addBytes(this, firstByte, data)
  }

  #take (frame: PreparedBatch): void {
    const { batcher, loop } = this.#owner.appIo
    const own = batcher.lengthOf(this) > 0
    const isSocket = this.socket instanceof Socket
    if (own && this.#broadcasts === undefined && isSocket) {
      this.#countSent(1)
      return batcher.addFramed(this, frame.bytes)
    }
    if (
      isSocket &&
      this.#broadcasts !== undefined &&
      this.#broadcasts.length + frame.length > MAX_BATCH_BYTES
    ) {
      this.flush()
    }
    this.#broadcasts = this.#broadcasts?.and(frame, loop) ?? frame
    this.#schedule()
  }

  #schedule (): void {
    if (this.#scheduled) return
    this.#scheduled = true
    this.#owner.appIo.loop.atEndOfTick(this)
  }

  /** Sends the messages that wait: all of them, or those for which there is room. */
  #sendWaiting (all: boolean): void {
    const waiting = this.#waiting
    // Not when the last one is sent: then a broadcast would find no room behind it.
    if (all || waiting?.length === 0) this.#endWaiting()
    for (let left = waiting?.length ?? 0; left > 0; left--) {
      if (!all && this.#isOverfull()) return
      const message = waiting?.shift()
      if (message instanceof PreparedBatch) this.#take(message)
      else if (message !== undefined) this.#add(message)
    }
  }

  /** Calls `#writeSent` when the waiting bytes have been sent. */
  #awaitWrite (): void {
    // The pending write has no callback, so an empty write with one follows it.
    if (this.#waitingWrites === 0) this.socket.write('', this.#countWrite(true))
  }

  /** Handles a write that was sent or has failed. */
  #writeSent (): void {
    this.#waitingWrites--
    const isAwaited =
      this.#waiting !== undefined || this.#waiters !== undefined || this.#isReportedSlow
    if (!this.#open || !isAwaited) return
    if (this.#isHalfEmpty) this.#sendWaiting(false)
    this.flush()
    if (this.#waiting !== undefined || !this.#isHalfEmpty) return this.#awaitWrite()
    this.#reportCaughtUp()
    this.#resolveWaiters(true)
  }

  #resolveWaiters (drained: boolean): void {
    const waiters = this.#waiters
    this.#waiters = undefined
    for (const resolve of waiters ?? []) resolve(drained)
  }

  /** Returns the callback for a waiting write. A write that the kernel takes at once needs none. */
  #countWrite (always = false): ((error?: Error | null) => void) | undefined {
    if (!always && this.socket.writableLength === 0) return undefined
    this.#waitingWrites++
    return (this.#onSent ??= (error) => {
      if (error || this.socket.destroyed) this.stop()
      this.#writeSent()
    })
  }
}

/** Returns a frame that stays valid when the caller reuses its buffer. */
function withOwnBytes (frame: OutgoingFrame): OutgoingFrame {
  if (frame.opcode === 'text') return frame
  return { opcode: frame.opcode, data: copyUnpooled(frame.data) }
}

function sizeOf (frames: OutgoingFrame | readonly OutgoingFrame[]): number {
  return [frames].flat().reduce((bytes, { data }) => bytes + data.length, 0)
}
