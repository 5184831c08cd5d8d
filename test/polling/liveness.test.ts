// A polling client stays usable after random faults. On the frozen clock, a seed repeats its run.
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Test } from 'tap'
import { PollingWebSocket } from '../../src/client/polling/index.ts'
import { exactTest as test } from '../helpers/frozen-clock.ts'
import {
  delay, fromNode, fromProxy, Network, noResponse, withSlowBody, type Exchange
} from '../helpers/polling/network.ts'
import { dial, startPolling } from '../helpers/polling/server.ts'
import { FUZZ_SEED, pick, randomFrom, runs, type Random } from '../helpers/random.ts'
import { CAMPAIGN } from '../helpers/scale.ts'

const { numRuns: RUNS } = runs(CAMPAIGN ? 150 : 6)
const STEPS = 30
/** After this time, a request without a response has timed out, and its retries are over. */
const SETTLE_MS = 40_000

type Fault = (forward: Exchange['forward'], delayMs: number) => Response | Promise<Response>

const FAULTS: Readonly<Record<string, Fault>> = {
  'unknown owner': () => fromNode(410),
  'busy node': () => fromNode(429),
  'unreachable owner': () => fromNode(503),
  'bad gateway': () => fromProxy(502),
  'no response': noResponse,
  'lost request': () => Promise.reject(new TypeError('fetch failed')),
  'lost response': (forward) => forward().then(() => fromProxy(504)),
  'late request': (forward, delayMs) => delay(delayMs).then(forward),
  'late response': (forward, delayMs) => forward().finally(() => delay(delayMs)),
  'slow response': async (forward, delayMs) => withSlowBody(await forward(), delayMs),
  'broken response': async (forward) => {
    const body = new ReadableStream({ pull: (stream) => stream.error(new TypeError('reset')) })
    return new Response(body, await forward())
  },
  'late copy': (forward, delayMs) => {
    void delay(delayMs).then(forward)
    return forward()
  }
}

for (let seed = FUZZ_SEED; seed < FUZZ_SEED + RUNS; seed++) {
  const closesDuringFaults = seed % 3 === 0

  test(`a client works after faults, and rests after close (seed ${seed})`, async (t, clock) => {
    const random = randomFrom(seed)
    const { app, url, sessions } = await startEcho(t)
    const network = new Network(t, app)
    const timers = new ClientTimers(t)
    const injectFault = chooseFaults(random)
    let isFaulty = true
    network.intercept = (exchange) =>
      timers.ignore(() => isFaulty ? injectFault(exchange) : exchange.forward())
    t.capture(Math, 'random', () => random(1000) / 1000)

    /** The numbers of the messages of each connection that has opened. */
    const connections: Array<{ sent: number[], echoed: number[] }> = []
    const { client } = timers.watch(() => dial(t, url('/'), PollingWebSocket, {
      handover: false,
      ping: pick(random, [false, true, { intervalMs: 2000, timeoutMs: 1000 }]),
      onMessage: ({ number }: { number: number }) => connections.at(-1)!.echoed.push(number)
    }))
    client.subscribe(({ status }) => {
      if (status === 'open') connections.push({ sent: [], echoed: [] })
    })
    const isOpen = (): boolean => client.getSnapshot().status === 'open'
    let nextNumber = 0
    const send = (): void => {
      const number = nextNumber++
      // A few messages span several requests.
      const text = 'é'.repeat(random(50) === 0 ? 80_000 : random(200))
      timers.watch(() => client.send({ number, text }))
      connections.at(-1)!.sent.push(number)
    }

    for (let step = 0; step < STEPS; step++) {
      await clock.runUntil(isOpen, 10 * SETTLE_MS)
      for (let count = pick(random, [1, 1, 4]); count > 0; count--) send()
      if (random(30) === 0) timers.watch(client.wake)
      await clock.advance(pick(random, [0, 20, 120, 1000]))
    }

    if (!closesDuringFaults) {
      isFaulty = false
      await clock.advance(SETTLE_MS)
      await clock.runUntil(isOpen)
      send()
      const { sent, echoed } = connections.at(-1)!
      await clock.advance(1000)
      t.strictSame(echoed, sent, 'the open connection has answered every message')
    }

    timers.watch(client.close)
    const connectionsAtClose = structuredClone(connections)
    await clock.advance(500)
    isFaulty = false
    // The close frame may be queued after a request that has no response.
    if (closesDuringFaults) await clock.advance(SETTLE_MS)
    const activity = () => ({ requests: network.commands.length, timers: timers.fired })
    const activityAtRest = activity()
    t.equal(network.pending, 0, 'no request is pending')
    await clock.advance(2 * SETTLE_MS)
    t.strictSame(activity(), activityAtRest, 'no request or timer follows')
    t.strictSame(connections, connectionsAtClose, 'no callback follows')
    t.equal(app.websock.stats().routes['/']?.transports?.polling, 0, 'no session is left')

    const arrived = sessions.flat()
    t.equal(new Set(arrived).size, arrived.length, 'no message arrives twice')
    for (const { sent, echoed } of connections) {
      const received = sessions.find((numbers) => sent.includes(numbers[0]!)) ?? []
      t.strictSame(received, sent.slice(0, received.length), 'in order at the server')
      t.strictSame(echoed, received.slice(0, echoed.length), 'in order at the client')
    }
  })
}

/** Starts an echo server. `sessions` has the numbers that each connection has received. */
async function startEcho (t: Test) {
  const sessions: number[][] = []
  const server = await startPolling(t, {
    init (_args, ws) {
      const numbers: number[] = []
      sessions.push(numbers)
      return ws.ok(numbers)
    },
    handleIn ({ data }, numbers, ws) {
      numbers.push(JSON.parse(String(data)).number)
      ws.send(data)
    }
    // A heartbeat would close a client that has stopped sending, and so hide it.
  }, { heartbeatIntervalMs: 0 })
  return { ...server, sessions }
}

/** Returns a function that injects some kinds of fault into some requests. */
function chooseFaults (random: Random): Network['intercept'] {
  const faults = [
    FAULTS['unknown owner']!,
    ...Object.values(FAULTS).filter(() => random(2) === 0)
  ]
  // Some runs spare the polls, because a reconnect also hides a client that has stopped sending.
  const percentages: Record<string, number> = {
    open: 10, poll: pick(random, [0, 10, 40]), send: pick(random, [10, 40, 60])
  }
  return ({ command, forward }) => random(100) < percentages[command]!
    ? pick(random, faults)(forward, pick(random, [20, 150, 700, 3000]))
    : forward()
}

/** Counts the timers of the client, which shares its clock with the server and the network. */
class ClientTimers {
  fired = 0
  readonly #isClient = new AsyncLocalStorage<boolean>()

  constructor (t: Test) {
    const { setTimeout } = globalThis
    const startTimer = (task: (...args: unknown[]) => void, ms: number, ...args: unknown[]) => {
      if (!this.#isClient.getStore()) return setTimeout(task, ms, ...args)
      return setTimeout(() => {
        this.fired++
        this.watch(() => task(...args))
      }, ms)
    }
    Object.assign(globalThis, { setTimeout: startTimer })
    t.teardown(() => {
      Object.assign(globalThis, { setTimeout })
      this.#isClient.disable()
    })
  }

  watch<T> (run: () => T): T { return this.#isClient.run(true, run) }

  ignore<T> (run: () => T): T { return this.#isClient.run(false, run) }
}
