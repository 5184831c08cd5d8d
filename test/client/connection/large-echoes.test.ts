// A large message travels to a real route and back, over a slow link on a frozen clock.
import type { Socket } from 'node:net'
import type { Test } from 'tap'
import { WebSocket } from 'ws'
import { connect } from '../../../src/client/index.ts'
import { fixClientTime } from '../../helpers/client/memory-route.ts'
import type { Options } from '../../helpers/client/simulation.ts'
import { test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { echo, startRoute } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

/** 160 kbit/s, the slowest link for which the default timeouts are meant. */
const BYTES_PER_STEP = 20_000
const STEP_MS = 1000
const TEXT = 'x'.repeat(900_000)

/** One direction of a link. It delivers each frame in order, once all its bytes have passed. */
class Direction {
  readonly #frames: Array<{ bytesLeft: number, deliver: () => void }> = []

  add (bytes: number, deliver: () => void): void {
    this.#frames.push({ bytesLeft: bytes, deliver })
  }

  step (): void {
    let budget = BYTES_PER_STEP
    for (let frame = this.#frames[0]; frame; frame = this.#frames[0]) {
      frame.bytesLeft -= budget
      if (frame.bytesLeft > 0) return
      budget = -frame.bytesLeft
      this.#frames.shift()
      frame.deliver()
    }
  }
}

/** Connects a client to a route that echoes. Time passes only in `run`. */
async function connectSlowly (t: Test, clock: FrozenClock, options: Options) {
  const { app, url } = await startRoute(t, echo)
  const [uplink, downlink] = [new Direction(), new Direction()]
  let serverEnd!: Socket
  let clientEnd!: Socket
  app.server.once('connection', (socket: Socket) => { serverEnd = socket })
  class SlowWebSocket extends WebSocket {
    constructor (url: string | URL) {
      super(url)
      this.once('upgrade', ({ socket }) => { clientEnd = socket })
    }

    override send (data: string): void { uplink.add(data.length, () => super.send(data)) }

    override emit (event: string, ...args: any[]): boolean {
      if (event !== 'message') return super.emit(event, ...args)
      downlink.add(args[0].length, () => super.emit(event, ...args))
      return true
    }
  }
  const seen = { echoes: 0, closes: [] as string[] }
  const client = connect<any>(url('/'), {
    WebSocket: SlowWebSocket,
    onMessage: () => { seen.echoes++ },
    ...fixClientTime(t),
    ...options as object
  })
  client.subscribe((state) => { if (state.status === 'waiting') seen.closes.push(state.reason) })
  t.teardown(() => {
    client.close()
    clientEnd.destroy()
  })
  await until(() => client.getSnapshot().status === 'open')

  const untilRead = (from: Socket, to: Socket): Promise<void> =>
    until(() => to.destroyed || to.bytesRead === from.bytesWritten)
  async function run (ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += STEP_MS) {
      uplink.step()
      await untilRead(clientEnd, serverEnd)
      await untilRead(serverEnd, clientEnd)
      downlink.step()
      await clock.advance(STEP_MS)
    }
  }
  return { client, seen, run }
}

const CLIENTS: Readonly<Record<string, Options>> = {
  'default options': {},
  'text pings': { ping: true },
  'text pings and no receipts': { ping: true, handover: false }
}

for (const [name, options] of Object.entries(CLIENTS)) {
  for (const idleMs of [0, 9000, 10_000, 12_000]) {
    test(`a large echo arrives with ${name}, after ${idleMs} ms idle`, async (t, clock) => {
      const { client, seen, run } = await connectSlowly(t, clock, options)
      await run(idleMs)
      client.send({ text: TEXT })
      await run(100_000)
      t.strictSame(seen, { echoes: 1, closes: [] })
    })
  }
}

test('large requests that follow each other are all answered', async (t, clock) => {
  const { client, seen, run } = await connectSlowly(t, clock, {})
  const responses = [1, 2, 3].map(() => client.request({ text: TEXT }, { timeoutMs: 200_000 }))
  await run(190_000)
  await Promise.all(responses)
  t.strictSame(seen, { echoes: 3, closes: [] })
})
