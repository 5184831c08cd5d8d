import t from 'tap'
import {
  checkConnections, PeerLiveness, probe, type HeartbeatTarget
} from '../../../src/server/connection/heartbeat.ts'

const DEFAULTS = { heartbeatIntervalMs: 30_000, heartbeatTimeoutMs: 20_000, idleTimeoutMs: 0 }
const NO_PINGS = { heartbeatIntervalMs: 0 }
const STARTED_AT = 1_000_000

/** A connection as the heartbeat sees it, with a fake clock. Recorded times start at 0. */
class FakePeer {
  readonly pings: number[] = []
  readonly textPongs: number[] = []
  readonly warnings: number[] = []
  closed: { reason: string, at: number } | undefined
  #elapsedMs = 0

  readonly limits: typeof DEFAULTS
  readonly liveness = new PeerLiveness()
  readonly mailbox = { frames: 0 }
  readonly transport = {
    bytesRead: 0,
    isReceiving: false,
    mayHaveUnread: false,
    queue: {
      messagesSent: 0,
      bytesTaken: -1,
      ping: () => this.pings.push(this.#elapsedMs),
      pong: () => this.textPongs.push(this.#elapsedMs)
    }
  }

  messagesRead = 0
  delivered = 0
  busy = false
  isMailboxBlocked = false
  callbackAsks = false

  constructor (limits: Partial<typeof DEFAULTS> = {}) {
    this.limits = { ...DEFAULTS, ...limits }
    this.#check()
  }

  get closer () { return this }
  maySend (): boolean { return this.closed === undefined }
  timeOut (reason: string): void { this.closed = { reason, at: this.#elapsedMs } }
  checkCallbackTimeout (): void {}
  warn (): void { this.warnings.push(this.#elapsedMs) }

  /** Advances the clock. Every second, it calls `everySecond` and then runs the heartbeat. */
  advance (ms: number, everySecond = (): void => {}): void {
    for (let passed = 0; passed < ms; passed += 1000) {
      this.#elapsedMs += 1000
      everySecond()
      this.#check()
    }
  }

  /** Blocks the event loop. Afterwards the sockets are read, and then the heartbeat runs. */
  stall (ms: number): void {
    this.#elapsedMs += ms
    this.#check()
  }

  /** Blocks the event loop between the last read of the sockets and the heartbeat. */
  stallAfterReading (ms: number): void {
    const readAt = this.#now
    this.#elapsedMs += ms
    this.#check(readAt)
  }

  pauseReadingFor (ms: number): void {
    this.transport.mayHaveUnread = true
    this.advance(ms)
    this.transport.mayHaveUnread = false
  }

  sendBytes (): void { this.transport.bytesRead++ }
  /** The peer reads part of a large message, and more is pending. */
  readChunk (): void { this.transport.queue.bytesTaken += 1_400_000 }
  /** The rest of a large message leaves this process for the kernel's buffers. */
  flushLastChunk (): void { this.transport.queue.bytesTaken = -1 }
  /** A connection limit rejects another client. */
  probe (): void { probe(this.#target, { now: () => this.#now }) }

  get #now (): number { return STARTED_AT + this.#elapsedMs }
  get #target (): HeartbeatTarget { return this as unknown as HeartbeatTarget }
  #check (readAt = this.#now): void { checkConnections(readAt, this.#now, [this.#target].values()) }
}

void t.test('a silent peer is pinged, and then times out', async (t) => {
  const peer = new FakePeer()
  peer.advance(100_000)
  t.strictSame(peer.pings, [30_000])
  t.strictSame(peer.closed, { reason: 'dead', at: 50_000 })
})

void t.test('any received byte postpones the next ping', async (t) => {
  const peer = new FakePeer()
  peer.advance(29_000)
  peer.sendBytes()
  peer.advance(31_000)
  t.strictSame(peer.pings, [60_000])
})

void t.test('any received byte counts as a pong', async (t) => {
  const peer = new FakePeer()
  peer.advance(49_000)
  peer.sendBytes()
  peer.advance(100_000)
  t.strictSame(peer.pings, [30_000, 80_000])
  t.strictSame(peer.closed, { reason: 'dead', at: 100_000 })
})

void t.test('a pong that arrives during an event loop stall counts', async (t) => {
  const peer = new FakePeer()
  peer.advance(30_000)
  peer.sendBytes()
  peer.stall(60_000)
  peer.advance(29_000)
  t.strictSame(peer.pings, [30_000])
  t.equal(peer.closed, undefined)
})

void t.test('after a stall, the peer is pinged and gets the full timeout', async (t) => {
  const peer = new FakePeer()
  peer.advance(29_000)
  peer.stall(60_000)
  peer.advance(20_000)
  t.strictSame(peer.pings, [89_000])
  t.strictSame(peer.closed, { reason: 'dead', at: 109_000 })
})

void t.test('after a stall, the timeout waits until the socket has been read', async (t) => {
  const peer = new FakePeer()
  peer.advance(30_000)
  peer.stallAfterReading(60_000)
  peer.advance(1000)
  t.strictSame(peer.closed, { reason: 'dead', at: 91_000 })
})

void t.test('a stall between reading and checking does not count as silence', async (t) => {
  const peer = new FakePeer()
  peer.advance(29_000)
  peer.stallAfterReading(60_000)
  peer.advance(21_000)
  t.strictSame(peer.pings, [90_000])
  t.strictSame(peer.closed, { reason: 'dead', at: 110_000 })
})

void t.test('a stall between reading and checking does not count as idle time', async (t) => {
  const peer = new FakePeer({ idleTimeoutMs: 40_000 })
  peer.advance(39_000, () => peer.sendBytes())
  peer.stallAfterReading(60_000)
  t.equal(peer.closed, undefined)
})

void t.test('while reading is paused, pings continue but do not time out', async (t) => {
  const peer = new FakePeer()
  peer.advance(35_000)
  peer.pauseReadingFor(90_000)
  peer.advance(23_000)
  t.strictSame(peer.pings, [30_000, 66_000, 97_000, 128_000])
  t.strictSame(peer.closed, { reason: 'dead', at: 148_000 })
})

void t.test('the idle timeout restarts when reading resumes', async (t) => {
  const peer = new FakePeer({ ...NO_PINGS, idleTimeoutMs: 30_000 })
  peer.advance(20_000)
  peer.pauseReadingFor(300_000)
  peer.advance(30_000)
  t.strictSame(peer.closed, { reason: 'idle', at: 350_000 })
})

void t.test('data messages restart the idle timeout, and pongs do not', async (t) => {
  const peer = new FakePeer({ idleTimeoutMs: 60_000 })
  peer.advance(59_000, () => peer.sendBytes())
  peer.messagesRead++
  peer.advance(61_000, () => peer.sendBytes())
  t.strictSame(peer.closed, { reason: 'idle', at: 120_000 })
})

void t.test('a ping behind a large message gets three heartbeat cycles', async (t) => {
  const peer = new FakePeer()
  peer.readChunk()
  peer.advance(1000)
  peer.flushLastChunk()
  peer.advance(200_000)
  t.strictSame(peer.pings, [32_000])
  t.strictSame(peer.closed, { reason: 'dead', at: 152_000 })
})

void t.test('a peer that reads one chunk per heartbeat cycle stays connected', async (t) => {
  const peer = new FakePeer()
  peer.readChunk()
  for (let chunk = 0; chunk < 3; chunk++) {
    peer.advance(44_000)
    peer.readChunk()
    peer.advance(1000)
  }
  t.strictSame(peer.pings, [30_000, 75_000, 120_000])
  t.equal(peer.closed, undefined)
})

void t.test('the normal timeout applies again after the pong for a large message', async (t) => {
  const peer = new FakePeer()
  peer.readChunk()
  peer.advance(1000)
  peer.flushLastChunk()
  peer.advance(141_000)
  peer.sendBytes()
  peer.advance(51_000)
  t.strictSame(peer.pings, [32_000, 173_000])
  t.strictSame(peer.closed, { reason: 'dead', at: 193_000 })
})

void t.test('warns when a callback has blocked the mailbox for 5 s', async (t) => {
  const peer = new FakePeer(NO_PINGS)
  peer.advance(60_000)
  peer.isMailboxBlocked = true
  peer.advance(4000)
  peer.mailbox.frames = 1
  peer.advance(1000)
  t.strictSame(peer.warnings, [65_000])
})

void t.test('does not warn about a callback that awaits ws.ask', async (t) => {
  const peer = new FakePeer(NO_PINGS)
  peer.isMailboxBlocked = true
  peer.callbackAsks = true
  peer.mailbox.frames = 1
  peer.advance(60_000)
  t.strictSame(peer.warnings, [])
})

void t.test('time spent waiting for a slow reader does not count for the warning', async (t) => {
  const peer = new FakePeer(NO_PINGS)
  peer.mailbox.frames = 1
  peer.advance(60_000)
  peer.isMailboxBlocked = true
  peer.advance(5000)
  t.strictSame(peer.warnings, [65_000])
})

void t.test('a probed peer times out after 5 s', async (t) => {
  const peer = new FakePeer()
  peer.sendBytes()
  peer.probe()
  peer.advance(5000)
  t.strictSame(peer.closed, { reason: 'dead', at: 5000 })
})

void t.test('a peer that is probed twice gets one ping, and survives by answering', async (t) => {
  const peer = new FakePeer()
  peer.probe()
  peer.advance(4000)
  peer.probe()
  peer.sendBytes()
  peer.advance(29_000)
  t.strictSame(peer.pings, [0])
  t.equal(peer.closed, undefined)
})

void t.test('a probed peer survives while it reads a large message', async (t) => {
  const peer = new FakePeer()
  peer.readChunk()
  peer.probe()
  peer.advance(20_000, () => peer.readChunk())
  t.equal(peer.closed, undefined)
})

void t.test('a probe after a large message gets no extra time', async (t) => {
  const peer = new FakePeer()
  peer.readChunk()
  peer.advance(20_000, () => peer.readChunk())
  peer.flushLastChunk()
  peer.advance(1000)
  peer.probe()
  peer.advance(5000)
  t.strictSame(peer.closed, { reason: 'dead', at: 26_000 })
})

void t.test('a probe does not time out while reading is paused', async (t) => {
  const peer = new FakePeer()
  peer.probe()
  peer.pauseReadingFor(10_000)
  peer.probe()
  peer.advance(5000)
  t.strictSame(peer.pings, [0, 10_000])
  t.strictSame(peer.closed, { reason: 'dead', at: 15_000 })
})

void t.test('heartbeatIntervalMs: 0 disables pings', async (t) => {
  const peer = new FakePeer(NO_PINGS)
  peer.advance(10_000_000)
  t.strictSame(peer.pings, [])
  t.equal(peer.closed, undefined)
})

void t.test('heartbeatTimeoutMs: 0 disables the timeout', async (t) => {
  const peer = new FakePeer({ heartbeatTimeoutMs: 0 })
  peer.advance(10_000_000)
  t.strictSame(peer.pings, [30_000])
  t.equal(peer.closed, undefined)
})

void t.test('a client that uses text pings gets pongs while reading is paused', async (t) => {
  const peer = new FakePeer(NO_PINGS)
  peer.liveness.pingsByText = true
  peer.pauseReadingFor(2000)
  t.strictSame(peer.textPongs, [1000, 2000])
})

void t.test('text pongs do not pile up behind a large message', async (t) => {
  const peer = new FakePeer(NO_PINGS)
  peer.liveness.pingsByText = true
  peer.transport.mayHaveUnread = true
  peer.advance(2_000_000, () => peer.readChunk())
  t.strictSame(peer.textPongs, [])
})

void t.test('checking many connections yields early, and the next batch continues', async (t) => {
  const COUNT = 1_000_000
  const peer = {
    maySend: (_output) => false, transport: {}, checkCallbackTimeout (_now) {}
  } as HeartbeatTarget
  let visited = 0
  const peers = (function * () {
    for (; visited < COUNT; visited++) yield peer
  })()
  t.equal(checkConnections(0, 0, peers), false)
  t.ok(visited < COUNT / 2, `the first batch checked ${visited}`)
  while (!checkConnections(0, 0, peers));
  t.equal(visited, COUNT)
})
