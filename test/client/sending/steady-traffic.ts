// A client whose application never pauses, and a real route with an optional rate limit.
import { typed } from '../../../src/index.ts'
import { linkToRoute, type Link } from '../../helpers/client/memory-route.ts'
import type { Options } from '../../helpers/client/simulation.ts'
import type { FrozenClock } from '../../helpers/frozen-clock.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import type { Teardown } from '../../helpers/server.ts'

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
  /** With false, the client gets no receipts, and does not learn the limit. */
  readonly handover?: boolean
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

interface Sample { readonly n: number, readonly at: number }

export class SteadyTraffic {
  /** The numbers of the messages that the server has handled, in order. */
  readonly received: number[] = []
  /** The numbers of the messages that `onLost` has received. */
  readonly reported: number[] = []
  sentCount = 0
  readonly #traffic: Traffic
  readonly #clock: FrozenClock
  #link!: Link
  #period = emptyPeriod()

  private constructor (clock: FrozenClock, traffic: Traffic) {
    this.#clock = clock
    this.#traffic = traffic
  }

  static async start (t: Teardown, clock: FrozenClock, traffic: Traffic): Promise<SteadyTraffic> {
    const { limit, queue = {}, handover = true, replyMs = 100 } = traffic
    const limits = limit === undefined ? {} : { rateLimit: { messages: limit } }
    const steady = new SteadyTraffic(clock, traffic)
    const move = procedure.mutation({
      input: typed<Sample>(),
      concurrent: true,
      handler (sample) {
        steady.#receive(sample)
        return new Promise<void>((resolve) => { setTimeout(resolve, replyMs) })
      }
    })
    steady.#link = await linkToRoute(t, {
      websocketOptions: { maxConcurrentCalls: 1000, ...limits },
      websocketHandler: { handleIn: (sample) => steady.#receive(sample), procedures: { move } }
    }, { queue, handover, onLost: ({ n }) => { steady.reported.push(n) } })
    return steady
  }

  get rateLimitCloses (): number {
    return this.#link.closes.filter((reason) => reason === 'rate limit').length
  }

  /** Sends at the steady rate for this long. */
  async run (ms: number): Promise<Period> {
    const { perSecond } = this.#traffic
    const period = this.#period = emptyPeriod()
    for (let count = 0; count < ms * perSecond / 1000; count++) {
      this.#send()
      await this.#clock.advance(1000 / perSecond)
    }
    this.#period = emptyPeriod()
    return period
  }

  /** Goes on sending without a network, and then reconnects. */
  async outage (ms: number): Promise<Period> {
    this.#link.goOffline()
    const period = await this.run(ms)
    await this.#link.goOnline()
    return period
  }

  /** Goes on sending into a link that holds the messages, and then delivers them together. */
  async stall (ms: number): Promise<void> {
    const { network } = this.#link
    const held = network.stalled = [] as Array<() => void>
    await this.run(ms)
    network.stalled = undefined
    for (const deliver of held) deliver()
  }

  #send (): void {
    const { sizes = [100], calls } = this.#traffic
    const n = this.sentCount++
    const message = { n, at: performance.now(), text: 'x'.repeat(sizes[n % sizes.length] ?? 0) }
    if (calls !== undefined) {
      this.#link.api.move(message, calls).then(
        () => { this.#period.answered++ },
        () => { this.#period.failed++ }
      )
    } else if (this.#link.client.send(message) === 'refused') this.#period.failed++
  }

  #receive ({ n, at }: Sample): void {
    this.received.push(n)
    this.#period.received++
    this.#period.maxLagMs = Math.max(this.#period.maxLagMs, performance.now() - at)
  }
}

function emptyPeriod (): Period {
  return { maxLagMs: 0, received: 0, failed: 0, answered: 0 }
}
