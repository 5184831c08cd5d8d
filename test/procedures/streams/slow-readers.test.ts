import t, { type Test } from 'tap'
import { topic, typed } from '../../../src/index.ts'
import { test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { MIB } from '../../helpers/memory.ts'
import {
  brief, procedure, start, type Peer, type RouteSpec
} from '../../helpers/procedures/server.ts'
import { turns, until } from '../../helpers/until.ts'

/** More than the kernel buffers. */
const DOWNLOAD_BYTES = 16 * MIB

/** Serves the stream `rows`, with messages of this size, to a paused peer that watches a board. */
async function startDownload (t: Test, messageBytes: number, spec: RouteSpec = {}) {
  const count = Math.ceil(DOWNLOAD_BYTES / messageBytes)
  const seen = { pulled: 0, isCleaned: false, ws: undefined as any }
  const rows = procedure.stream({
    stallTimeoutMs: 5_000,
    async * handler (_input, { defer }) {
      defer(() => { seen.isCleaned = true })
      const row = 'x'.repeat(messageBytes)
      while (seen.pulled++ < count) yield row
    }
  })
  const board = procedure.join({
    message: typed(),
    handler (_input, call) {
      seen.ws = call.ws
      return call.subscribe('board')
    }
  })
  const started = await start(t, { rows, board }, spec)
  await started.peer.enter('board', 'board')
  started.peer.client.socket.pause()

  /** Resolves when the socket is full, and the kernel takes no more. */
  async function untilBlocked (): Promise<void> {
    await until(() => seen.pulled > 0)
    for (let before = ''; before !== `${seen.pulled} ${seen.ws.bufferedBytes}`;) {
      before = `${seen.pulled} ${seen.ws.bufferedBytes}`
      for (let round = 0; round < 10; round++) await turns()
    }
  }
  return { ...started, count, seen, untilBlocked }
}

async function replyTo (peer: Peer, ref: number): Promise<string> {
  let frame = await peer.next()
  while (frame.$reply !== ref) frame = await peer.next()
  return brief(frame)
}

const SIZES = [['close', 500_000], ['close', 1_040_000], ['drop', 1_040_000]] as const

for (const [slowPeer, bytes] of SIZES) {
  void t.test(`messages of ${bytes} bytes leave room for broadcasts (${slowPeer})`, async (t) => {
    const { peer, websock, count, untilBlocked } =
      await startDownload(t, bytes, { options: { slowPeer } })
    peer.stream('rows', 1)
    await untilBlocked()
    for (let index = 0; index < 50; index++) websock.broadcast('board', 'y'.repeat(9_000))
    await turns()
    peer.client.socket.resume()
    t.equal(await replyTo(peer, 1), '1 ok')
    t.equal(peer.client.received.length, 1 + count + 50 + 1)
  })
}

void t.test('the room beside a stream is limited too', async (t) => {
  const { peer, websock, untilBlocked } = await startDownload(t, 500_000)
  peer.stream('rows', 1)
  await untilBlocked()
  for (let index = 0; index < 200; index++) websock.broadcast('board', 'y'.repeat(150_000))
  await turns()
  peer.client.socket.resume()
  t.equal((await peer.client.closed).code, 1013)
})

void t.test('large messages of a kept topic leave room for broadcasts', async (t) => {
  const log = topic<{ Message: object }>('log', { keep: { ms: 60_000, messages: 10 } })
  const replay = procedure.join({
    message: typed(),
    async handler (_input, call) { await call.follow(log) }
  })
  const board = procedure.join({ message: typed(), handler: (_, call) => call.subscribe('board') })
  const { peer, websock } = await start(t, { replay, board })
  await peer.enter('board', 1)
  await peer.enter('replay', 2)
  peer.client.socket.pause()
  const text = 'x'.repeat(1_040_000)
  for (let index = 0; index < 10; index++) await websock.broadcast(log, { text })
  await turns()
  for (let index = 0; index < 50; index++) websock.broadcast('board', 'y'.repeat(9_000))
  await turns()
  peer.client.socket.resume()
  t.equal((await peer.take(60)).length, 60)
})

test('a stream fails after stallTimeoutMs if its full socket sends nothing', async (t, clock) => {
  const { peer, seen, untilBlocked } = await startDownload(t, 100_000)
  peer.stream('rows', 1)
  await untilBlocked()
  await clock.advance(4_900)
  t.equal(seen.isCleaned, false)
  await passTimeUntil(clock, () => seen.isCleaned)
  peer.client.socket.resume()
  t.equal(await replyTo(peer, 1), '1 408')
})

test('the acks of any stream show that a full socket is being read', async (t, clock) => {
  const { peer, seen, untilBlocked } = await startDownload(t, 100_000)
  peer.stream('rows', 1, 128)
  await untilBlocked()
  peer.stream('rows', 2, 128)
  for (let count = 1; count <= 4; count++) {
    peer.send({ $ack: 1, count })
    await untilBlocked()
    await clock.advance(4_000)
  }
  await untilBlocked()
  t.equal(seen.isCleaned, false)
})

/** Advances the clock by at most 12 s. A timeout fires in a real timer after its simulated one. */
async function passTimeUntil (clock: FrozenClock, condition: () => boolean): Promise<void> {
  for (let step = 0; step < 12 && !condition(); step++) {
    await clock.advance(1_000)
    await new Promise((resolve) => setTimeout(resolve, 2))
  }
  await until(condition)
}

for (const window of [undefined, 1]) {
  test(`a download may take longer than stallTimeoutMs (window ${window})`, async (t, clock) => {
    const { peer, seen } = await startDownload(t, DOWNLOAD_BYTES)
    const { socket } = peer.client
    const tcp = (socket as any)._socket
    peer.stream('rows', 1, window)
    await until(() => seen.ws.bufferedBytes > 0)
    for (let step = 1; step <= 3; step++) {
      await clock.advance(3_000)
      const pauseAt = tcp.bytesRead + 2 * MIB
      const pauseIfDue = (): void => { if (tcp.bytesRead >= pauseAt) socket.pause() }
      tcp.on('data', pauseIfDue)
      socket.resume()
      await until(() => socket.isPaused)
      tcp.off('data', pauseIfDue)
    }
    socket.resume()
    await peer.next()
    peer.send({ $ack: 1, count: 1 })
    t.equal(brief(await peer.next()), '1 ok')
  })
}

void t.test('a join that keeps sending before its result fails, and is logged', async (t) => {
  const tail = procedure.join({
    async handler (_input, { send }) {
      for (let line = 0; line < 100; line++) {
        send('x'.repeat(100))
        await turns()
      }
    }
  })
  const { peer, logs } = await start(t, { tail }, { options: { maxBufferedBytes: 1_024 } })
  for (const ref of [1, 2]) {
    peer.join('tail', ref)
    t.equal(await replyTo(peer, ref), `${ref} 503`)
  }
  t.equal(logs.length, 1)
  t.match(logs[0], { level: 40, procedure: 'tail', msg: /more than `maxBufferedBytes`/ })
})

void t.test("a join's loop of call.send fails above 64 times the limit and a burst", async (t) => {
  const tail = procedure.join({
    input: typed<number>(),
    message: typed(),
    async handler (lines, { send }) {
      for (let line = 0; line < lines; line++) send('x'.repeat(1_000))
      await turns()
    }
  })
  const { peer } = await start(t, { tail }, { options: { maxBufferedBytes: 1_024 } })
  peer.join('tail', 1, 90)
  t.equal(await replyTo(peer, 1), '1 503')
  peer.join('tail', 2, 60)
  t.equal(await replyTo(peer, 2), '2 ok')
})

for (const slowPeer of ['close', 'wait'] as const) {
  for (const concurrent of [false, true]) {
    const title = `a join's loop of call.send arrives whole (${slowPeer}, concurrent ${concurrent})`
    void t.test(title, async (t) => {
      const lines = Array.from({ length: 160 }, (_none, index) => `${index}`)
      const tail = procedure.join({
        concurrent,
        message: typed(),
        async handler (_input, { send, subscribe }) {
          await subscribe('room')
          for (const line of lines) send(line.padEnd(DOWNLOAD_BYTES / lines.length))
          await turns()
          websock.broadcast('room', 'news')
        }
      })
      const { peer, logs, websock } = await start(t, { tail }, { options: { slowPeer } })
      t.equal(brief(await peer.enter('tail', 1)), '1 ok')
      const frames = await peer.take(lines.length + 1)
      t.strictSame(frames.map(({ $message }) => $message.trim()), [...lines, 'news'])
      t.strictSame(logs, [])
    })
  }

  void t.test(`${slowPeer}: a join waits until the client has read the loop before`, async (t) => {
    let started = 0
    const tail = procedure.join({
      handler (_input, { send }) {
        started++
        for (let line = 0; line < 160; line++) send('x'.repeat(DOWNLOAD_BYTES / 64))
      }
    })
    const { peer } = await start(t, { tail }, { options: { slowPeer } })
    peer.client.socket.pause()
    for (const ref of [1, 2]) peer.join('tail', ref)
    await until(() => started > 0)
    await turns()
    t.equal(started, 1)
    peer.client.socket.resume()
    t.equal(await replyTo(peer, 2), '2 ok')
  })
}
