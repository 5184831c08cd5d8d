import t from 'tap'
import { frame, openRaw, text } from '../helpers/raw.ts'
import { startRoute } from '../helpers/server.ts'

// All connections write through one shared buffer. This checks that bytes which are still queued
// for a slow reader are never overwritten by those of another connection.

t.setTimeout(180_000)

void t.test('slow readers receive intact data while other clients are served', async (t) => {
  const frames = 1500
  // Content that differs for each connection and message.
  const content = (who: number, i: number) => Buffer.alloc(i * 7919 % 30_000, `${who}:${i};`)
  const server = await startRoute(t, {
    handleIn (message, _state, ws) {
      if (message.opcode !== 'text') return ws.push(message)
      ws.post([Number(message.data), 0])
    },
    handleInfo (info, _state, ws) {
      const [who, i] = info as [number, number]
      if (i + 3 < frames) ws.post([who, i + 3])
      return ws.push([content(who, i), content(who, i + 1).toString(), content(who, i + 2)])
    }
  }, { slowPeer: 'wait', maxBufferedBytes: 1024 * 1024 })
  const open = (n: number) => Promise.all(Array.from({ length: n }, () => openRaw(t, server.port)))
  const slow = await open(3)
  for (const [who, raw] of slow.entries()) {
    raw.socket.pause()
    raw.write(text(String(who)))
  }
  const others = await open(4)
  for (let round = 0; round < 60; round++) {
    // From round 20 on the buffers of the slow readers are full, and they read a little.
    for (const raw of slow) if (round > 20 && round % 4 === 0) raw.socket.read()
    await Promise.all(others.map(async (raw, n) => {
      const sent = [1, 2, 3].map((i) =>
        Buffer.alloc((round * 977 + n * 31 + i * 5003) % 20_000, `other ${n} ${round} ${i},`))
      raw.bytes = Buffer.alloc(0)
      raw.write(Buffer.concat(sent.map((payload) => frame(2, payload))))
      await raw.until((raw) => raw.frames().length === 3)
      const got = Buffer.concat(raw.frames().map(({ payload }) => payload))
      if (!got.equals(Buffer.concat(sent))) t.fail(`echo of ${n} in round ${round}`)
    }))
  }
  for (const [who, raw] of slow.entries()) {
    raw.socket.resume()
    await raw.until((raw) => raw.frames().length === frames)
    t.ok(raw.frames().every(({ opcode, payload }, i) =>
      opcode === (i % 3 === 1 ? 1 : 2) && payload.equals(content(who, i))))
  }
})
