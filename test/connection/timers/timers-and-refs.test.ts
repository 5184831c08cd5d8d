import t, { type Test } from 'tap'
import { spawn } from 'node:child_process'
import { tracingChannel } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setInterval, setTimeout as later } from 'node:timers/promises'
import {
  defineWebsocketRoute, typed, type WebsocketRef, type WebsocketTimer
} from '../../../src/index.ts'
import { drive } from '../../../src/testing/index.ts'
import { connect, connectAndSend, endAfter } from '../../helpers/client.ts'
import { startEndings, type Loose } from '../../helpers/endings.ts'
import { startRoute } from '../../helpers/server.ts'
import { gate } from '../../helpers/until.ts'

void t.test('postAfter fires once, and postInterval until it is cancelled', async (t) => {
  const server = await startRoute(t, {
    init: (_args, ws) => {
      const timers = [0, 10].map((ms) => ws.postAfter('cancelled', ms))
      timers.push(ws.postInterval('cancelled', 1))
      for (const timer of [...timers, ...timers]) timer.cancel()
      return ws.ok({ ticks: 0, once: ws.postAfter('after', 5), often: ws.postInterval('tick', 10) })
    },
    handleInfo: (info, state, ws) => {
      if (info === 'after') state.once.cancel()
      if (info !== 'tick') return ws.push(String(info))
      if (++state.ticks < 3) return ws.push(`tick ${state.ticks}`)
      state.often.cancel()
      // Later than the interval would fire.
      ws.postAfter('end', 40)
      return ws.push('tick 3')
    }
  })
  const client = await connect(t, server.url('/'))
  const received = []
  while (received.at(-1) !== 'end') received.push(await client.next())
  t.strictSame(received.filter((one) => one !== 'after'), ['tick 1', 'tick 2', 'tick 3', 'end'])
  t.equal(received.length, 5)
})

type Timers = Pick<Parameters<Call>[0], 'postAfter' | 'postAt' | 'postInterval'>

/** Each starts a timer that is due within a millisecond. */
const TIMERS: Record<string, (ws: Timers, info: string) => WebsocketTimer> = {
  postAfter: (ws, info) => ws.postAfter(info, 1),
  postAt: (ws, info) => ws.postAt(info, Date.now()),
  postInterval: (ws, info) => ws.postInterval(info, 1)
}

/** Records the callbacks that the tracing channel reports. */
function traceCallbacks (t: Test): string[] {
  const callbacks: string[] = []
  const { start } = tracingChannel('fastify-websock:callback')
  const record = (event: unknown) => { callbacks.push((event as { callback: string }).callback) }
  start.subscribe(record)
  t.teardown(() => start.unsubscribe(record))
  return callbacks
}

for (const [method, startTimer] of Object.entries(TIMERS)) {
  void t.test(`a cancelled ${method} leaves no trace of an info that was queued`, async (t) => {
    const traced = traceCallbacks(t)
    const server = await startRoute(t, {
      async init (_args, ws) {
        // The second wait also lets the turn end, which moves the info into the queue.
        for (const waits of [1, 2, 1, 2]) {
          const timer = startTimer(ws, 'cancelled')
          // Timers with the same delay fire in the order of their creation.
          for (let wait = 0; wait < waits; wait++) await later(1)
          timer.cancel()
          timer.cancel()
        }
        ws.post('end')
      },
      handleInfo: (info, _state, ws) => ws.push(String(info))
    }, { maxMailboxInfos: 1 })
    const client = await connect(t, server.url('/'))
    t.equal(await client.next(), 'end', 'the cancelled infos take no room')
    t.strictSame(traced, ['init', 'handleInfo'])
  })

  void t.test(`a ${method} that is cancelled outside a callback delivers nothing`, async (t) => {
    const traced = traceCallbacks(t)
    const server = await startRoute(t, {
      init (_args, ws) {
        const timer = startTimer(ws, 'cancelled')
        setTimeout(() => {
          timer.cancel()
          ws.post('end')
        }, 1)
        // Makes both timers overdue, so that they fire in one turn.
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3)
      },
      handleInfo: (info, _state, ws) => ws.push(String(info))
    })
    const client = await connect(t, server.url('/'))
    t.equal(await client.next(), 'end')
    t.strictSame(traced, ['init', 'handleInfo'])
  })
}

void t.test('an info cancels one that is due at the same time, and no other', async (t) => {
  const server = await startRoute(t, {
    init (_args, ws) {
      const time = Date.now()
      ws.postAt('first', time)
      const second = ws.postAt('second', time)
      ws.postAt('third', time)
      return ws.ok(second)
    },
    handleInfo (info, second, ws) {
      second.cancel()
      return ws.push(String(info))
    }
  })
  const client = await connect(t, server.url('/'))
  t.strictSame([await client.next(), await client.next()], ['first', 'third'])
})

void t.test('drive delivers nothing from a timer that a waiting callback cancels', async (t) => {
  await using driven = await drive(defineWebsocketRoute({
    schema: { websocket: { receive: typed<object>(), send: typed<object>() } },
    websocketHandler: {
      init: (_args, ws) => ws.ok(ws.postAfter('too late', 1_000)),
      async handleIn (_answer, timer, ws) {
        await ws.ask({ sure: true }, { timeoutMs: 2_000 }).catch(() => {})
        timer.cancel()
        return ws.push({ info: 'accepted' })
      },
      handleInfo: (info, _timer, ws) => ws.push({ info })
    }
  }), { rejectOnError: true })
  t.match(await driven.receiveRaw('{}'), [{ sure: true }])
  t.strictSame(await driven.advance(3_000), [{ info: 'accepted' }])
})

void t.test('an interval queues at most one tick behind a slow handler', async (t) => {
  const [started, released] = [gate(), gate()]
  const handled: unknown[] = []
  const server = await startRoute(t, {
    init: (_args, ws) => {
      ws.postInterval('one', 1)
      ws.postInterval('two', 1)
      return ws.push(ws.ref.address)
    },
    async handleInfo (info, _state, ws) {
      if (info === 'last') return ws.stop('normal', 4000)
      handled.push(info)
      started.open()
      await released.opened
    }
  }, { maxMailboxLength: 8 })
  const client = await connect(t, server.url('/'))
  const ref = server.app.websock.ref(String(await client.next()))
  await started.opened
  // 50 ticks of 1 ms, so that the intervals of the route have fired too.
  const clock = setInterval(1)
  for (let tick = 0; tick < 50; tick++) await clock.next()
  await clock.return?.()
  ref.post('last')
  released.open()
  t.match(await client.closed, { code: 4000 })
  t.strictSame(handled.sort(), ['one', 'one', 'two'], 'one running tick, and one queued of each')
})

type Call = NonNullable<Loose['init']>

/** Makes the call from `handleIn`, and returns the error that closes the connection. */
async function errorOf (t: Test, call: Call): Promise<unknown> {
  const server = await startEndings(t, { handleIn: (_text, ws) => { call(ws) } })
  t.equal((await endAfter(t, server.url('/'), 'go')).code, 1011)
  await server.until('ends')
  return (server.ends[0]?.reason as { error: unknown }).error
}

const DELAYS = [
  { method: 'postAfter', min: 0, valid: [0, 0.5, 2 ** 31 - 1], invalid: [NaN, Infinity] },
  { method: 'postInterval', min: 1, valid: [1, 2 ** 31 - 1], invalid: [0, 0.5, -1, NaN] }
] as const

for (const { method, min, valid, invalid } of DELAYS) {
  void t.test(`${method} throws for a delay that is out of range`, async (t) => {
    for (const ms of [...invalid, 2 ** 31]) {
      const message = `must be a number of milliseconds from ${min} to 2147483647, got ${ms}`
      const error = await errorOf(t, (ws) => ws[method]('never', ms))
      t.match(error, { code: 'FST_WEBSOCK_INVALID_DELAY', message })
    }
  })

  void t.test(`${method} accepts the smallest and the largest delay`, async (t) => {
    const server = await startEndings(t, {
      init (ws) {
        for (const ms of valid) ws[method]('never', ms).cancel()
        return ws.push('accepted')
      }
    })
    t.equal(await (await connect(t, server.url('/'))).next(), 'accepted')
  })
}

void t.test('closeAt throws for an invalid date', async (t) => {
  const error = await errorOf(t, (ws) => ws.closeAt(new Date('tomorrow')))
  t.match(error, { code: 'FST_WEBSOCK_INVALID_TIME', message: /got Invalid Date/ })
})

void t.test('closeAt throws for a time in seconds', async (t) => {
  const seconds = Math.floor(Date.now() / 1000) + 3600
  for (const time of [seconds, new Date(seconds)]) {
    const error = await errorOf(t, (ws) => ws.closeAt(time))
    t.match(error, { code: 'FST_WEBSOCK_INVALID_TIME', message: /milliseconds .*by 1000/ })
  }
})

void t.test('closeAt throws for a close code that cannot be sent', async (t) => {
  const error = await errorOf(t, (ws) => ws.closeAt(Date.now(), 1006))
  t.match(error, { code: 'FST_WEBSOCK_UNSENDABLE', message: /1006/ })
})

void t.test('timers stop when the connection closes, and new ones never fire', async (t) => {
  const calls: unknown[] = []
  let late: WebsocketTimer | undefined
  const server = await startRoute(t, {
    init: ({ query }, ws) => {
      if ('clock' in (query as object)) return ws.ok(ws.postAfter('now', 60))
      ws.postInterval('tick', 1)
      ws.postAfter('after', 30)
    },
    handleInfo: (info, _state, ws) => {
      if (info === 'now') return ws.push('now')
      calls.push(info)
    },
    handleIn: (_message, _state, ws) => ws.stop(),
    terminate: (_reason, state, ws) => {
      if (state !== undefined) return
      calls.length = 0
      late = ws.postInterval('late', 1)
      calls.push(ws.post('late'), ws.ref.post('late'))
    }
  })
  t.equal((await endAfter(t, server.url('/'), 'stop')).code, 1000)
  t.equal(await (await connect(t, server.url('/?clock'))).next(), 'now')
  t.strictSame(calls, [false, false])
  late?.cancel()
})

void t.test('no timer keeps the process alive', async (t) => {
  const script = join(import.meta.dirname, '../../fixtures/timers-only.ts')
  const child = spawn(process.execPath, [...process.execArgv, script], {
    stdio: ['ignore', 'pipe', 'inherit'], timeout: 60_000
  })
  t.teardown(() => child.kill())
  const output = text(child.stdout)
  t.strictSame(await once(child, 'close'), [0, null])
  t.equal(await output, 'the timers run\n')
})

/** Connects a client that receives every info. `ref` is its connection's `ws.ref`. */
async function connectWithRef (t: Test) {
  const refs: WebsocketRef[] = []
  const server = await startRoute(t, {
    init: (_args, ws) => { refs.push(ws.ref) },
    handleIn: ({ data: address }, _state, ws) => {
      ws.server.websock.ref(String(address)).post('from another connection')
    },
    handleInfo: (info, _state, ws) => ws.push(String(info))
  })
  const client = await connect(t, server.url('/'))
  return { server, client, websock: server.app.websock, ref: refs[0] as WebsocketRef }
}

void t.test('a connection can post to another one by its address', async (t) => {
  const { server, client, ref } = await connectWithRef(t)
  await connectAndSend(t, server.url('/'), ref.address)
  t.equal(await client.next(), 'from another connection')
})

void t.test('a ref serializes to its address and can be restored from it', async (t) => {
  const { client, websock, ref } = await connectWithRef(t)
  const address = JSON.parse(JSON.stringify(ref)) as string
  t.equal(address, ref.address)
  t.equal(websock.ref(address).post('restored'), true)
  t.equal(await client.next(), 'restored')
})

void t.test('ref.post can be destructured', async (t) => {
  const { client, ref: { post } } = await connectWithRef(t)
  t.equal(post('hello'), true)
  t.equal(await client.next(), 'hello')
})

void t.test('ref.post returns false after the connection has closed', async (t) => {
  const { client, websock, ref } = await connectWithRef(t)
  client.close()
  await client.closed
  t.equal(ref.post('late'), false)
  t.equal(websock.ref(ref.address).post('late'), false)
})

void t.test('ref.post returns false for an unknown address', async (t) => {
  const { websock, ref } = await connectWithRef(t)
  for (const address of ['', 'nobody', `${ref.address}x`, '__proto__', 'constructor']) {
    t.equal(websock.ref(address).post('x'), false, address)
  }
})

void t.test('app.websock.ref throws for an address that is not a string', async (t) => {
  const { websock, ref } = await connectWithRef(t)
  for (const address of [undefined, null, 5, {}, Object.create(null), ref]) {
    t.throws(() => websock.ref(address as never), { code: 'FST_WEBSOCK_INVALID_ADDRESS' })
  }
})

const DAY_MS = 86_400_000

void t.test('closeAt closes the connection at the latest time that was set', async (t) => {
  const at = Date.now() + 50
  const server = await startEndings(t, {
    handleIn (_text, ws) {
      ws.closeAt(at + DAY_MS)
      ws.closeAt(new Date(at), 4403, 'expired')
    }
  })
  t.strictSame(await endAfter(t, server.url('/'), 'begin'), { code: 4403, reason: 'expired' })
  t.ok(Date.now() >= at)
  t.match(server.ends, [{ reason: { type: 'normal' } }])
})

void t.test('closeAt holds between the frames of one read', async (t) => {
  const server = await startEndings(t, {
    handleIn (_text, ws) {
      const time = Date.now() + 5
      ws.closeAt(time)
      while (Date.now() < time);
    }
  })
  const client = await connect(t, server.url('/'))
  for (let n = 0; n < 10; n++) client.send(`${n}`)
  t.equal((await client.closed).code, 1000)
  t.strictSame(server.calls, ['init', 'in 0'])
})

void t.test('closeAt accepts a distant time, a past time, or a cancellation', async (t) => {
  const server = await startEndings(t, {
    handleIn (text, ws) {
      if (text === 'past') return ws.closeAt(0)
      // With a stopped clock, so that this time is still ahead when `closeAt` reads it.
      const now = Date.now()
      const clock = t.capture(Date, 'now', () => now)
      ws.closeAt(now + 1)
      clock.restore()
      ws.closeAt({ never: undefined, null: null, far: Date.now() + 60 * DAY_MS }[text])
      // Later than the timers above would run, if they did.
      setTimeout(() => ws.send('still open'), 20)
    }
  })
  const client = await connect(t, server.url('/'))
  for (const text of ['never', 'null', 'far']) {
    client.send(text)
    t.equal(String(await client.next()), 'still open')
  }
  client.send('past')
  t.equal((await client.closed).code, 1000)
})
