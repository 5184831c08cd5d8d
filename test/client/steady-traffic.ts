// A simulated client whose application never pauses, and a server with an optional rate limit.
import { createApi } from '../../src/client/index.ts'
import type { Teardown } from '../helpers/server.ts'
import type { CardsApi } from './procedure-simulation.ts'
import { Simulation, type FakeSocket, type Fields, type Options } from './simulation.ts'

export interface Traffic {
  readonly perSecond: number
  /** The sizes of the messages in bytes, which repeat in this order. Default: 100. */
  readonly sizes?: readonly number[]
  /** Makes calls with these options instead of `client.send`. */
  readonly calls?: { readonly timeoutMs?: number, readonly retry?: boolean }
  /** How long the server takes to reply to a call. */
  readonly replyMs?: number
  /** The route's `rateLimit.messages` per second. */
  readonly limit?: number
  readonly queue?: Options['queue']
}

/** What has happened during one `run`. */
export interface Period {
  /** The longest time that a message has taken to reach the server. */
  maxLagMs: number
  received: number
  /** The messages that `send` has refused, or the calls that have rejected. */
  failed: number
  answered: number
}

/** A close frame takes this long to reach the client, which goes on sending meanwhile. */
const CLOSE_MS = 50

export class SteadyTraffic {
  /** The numbers of the messages that the server has handled, in order. */
  readonly received: number[] = []
  sentCount = 0
  rateLimitCloses = 0
  readonly #traffic: Traffic
  readonly #sim: Simulation
  readonly #api: CardsApi
  readonly #buckets = new Map<FakeSocket, { tokens: number, at: number }>()
  #period = emptyPeriod()
  /** While the link is stalled, the messages that it holds. */
  #stalled: Array<[Fields, FakeSocket]> | undefined

  constructor (t: Teardown, traffic: Traffic) {
    this.#traffic = traffic
    this.#sim = new Simulation(t, traffic.queue && { queue: traffic.queue })
    this.#sim.handle = (message, socket) => this.#receive(message, socket)
    this.#api = createApi(this.#sim.client as never) as CardsApi
  }

  /** Sends at the steady rate for this long. */
  async run (ms: number): Promise<Period> {
    const { perSecond } = this.#traffic
    const period = this.#period = emptyPeriod()
    await this.#sim.settle()
    for (let count = 0; count < ms * perSecond / 1000; count++) {
      this.#send()
      await this.#sim.clock.advance(1000 / perSecond)
    }
    this.#period = emptyPeriod()
    return period
  }

  /** Goes on sending without a network, and then reconnects. */
  async outage (ms: number): Promise<Period> {
    await this.#sim.settle()
    this.#sim.isReachable = false
    this.#sim.socket.drop()
    const period = await this.run(ms)
    this.#sim.isReachable = true
    this.#sim.client.wake()
    return period
  }

  /** Goes on sending into a link that holds the messages, and then delivers them together. */
  async stall (ms: number): Promise<void> {
    const held = this.#stalled = [] as Array<[Fields, FakeSocket]>
    await this.run(ms)
    this.#stalled = undefined
    for (const [message, socket] of held) this.#receive(message, socket)
  }

  #send (): void {
    const { sizes = [100], calls } = this.#traffic
    const n = this.sentCount++
    const message = { n, at: performance.now(), text: 'x'.repeat(sizes[n % sizes.length] ?? 0) }
    if (calls !== undefined) {
      this.#api.cards.move(message, calls).then(
        () => { this.#period.answered++ },
        () => { this.#period.failed++ }
      )
    } else if (this.#sim.client.send(message) === 'refused') this.#period.failed++
  }

  #receive (frame: Fields, socket: FakeSocket): void {
    if (this.#stalled !== undefined) {
      this.#stalled.push([frame, socket])
      return
    }
    if (!this.#admits(socket) || '$leave' in frame) return
    const { n, at } = frame['input'] ?? frame
    this.received.push(n)
    this.#period.received++
    this.#period.maxLagMs = Math.max(this.#period.maxLagMs, performance.now() - at)
    if ('$call' in frame) {
      setTimeout(() => {
        if (socket.readyState === 1) socket.push({ $reply: frame['ref'], result: null })
      }, this.#traffic.replyMs ?? 100)
    }
  }

  /** A token bucket for each connection, like that of `rateLimit`. */
  #admits (socket: FakeSocket): boolean {
    const { limit } = this.#traffic
    if (limit === undefined) return true
    const now = performance.now()
    const before = this.#buckets.get(socket) ?? { tokens: limit, at: now }
    if (before.tokens < 0) return false
    const tokens = Math.min(limit, before.tokens + (now - before.at) * limit / 1000) - 1
    this.#buckets.set(socket, { tokens, at: now })
    if (tokens >= 0) return true
    this.rateLimitCloses++
    setTimeout(() => socket.drop(1008, 'rate limit'), CLOSE_MS)
    return false
  }
}

function emptyPeriod (): Period {
  return { maxLagMs: 0, received: 0, failed: 0, answered: 0 }
}
