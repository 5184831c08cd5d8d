import type { Engine, EngineListener } from '../../src/index.ts'
import { decodeEnvelope, type Envelope } from '../../src/server/pubsub/broker/envelope.ts'
import type { MemoryNetwork } from '../../src/testing/engines/index.ts'

export interface Publication extends Partial<Envelope> {
  /** The broker's name for the topic. */
  readonly channel: string
  readonly payload: Uint8Array
}

type Filter = (publication: Publication) => boolean

export const ALL: Filter = () => true
export const NONE: Filter = () => false

/** An engine on a memory network, with faults on the way between its node and the broker. */
export class FaultyLink {
  readonly engine: Engine
  readonly published: Publication[] = []
  /** The channels that are subscribed at the broker. */
  readonly channels = new Set<string>()
  /** The broker accepts these publications of the node, and delivers them to nobody. */
  losesSent = NONE
  /** The broker does not deliver these publications to the node. */
  losesReceived = NONE
  /** These reach the node only on `release`. */
  delaysReceived = NONE
  readonly #network: MemoryNetwork
  readonly #inner: Engine
  readonly #delayed: Array<() => void> = []
  #isStalled = false
  #forbidden: string | undefined
  #listener: EngineListener | undefined

  constructor (network: MemoryNetwork, reportsLosses: boolean) {
    const inner = network.createEngine()
    const { reportsLosses: _, ...custom } = inner
    this.#network = network
    this.#inner = inner
    this.engine = {
      ...reportsLosses ? inner : custom,
      start: async (listener) => {
        const start = (): Promise<void> => inner.start(this.#intercept(listener))
        if (this.#isStalled) this.#delayed.push(start)
        else await start()
      },
      subscribe: async (channel) => {
        if (channel === this.#forbidden) throw new Error('not allowed')
        this.channels.add(channel)
        await inner.subscribe(channel)
      },
      unsubscribe: (channel) => {
        this.channels.delete(channel)
        return inner.unsubscribe(channel)
      },
      publish: (channel, payload) => this.#publish(channel, payload)
    }
  }

  /** The name of the node. */
  get node (): string { return this.published[0]!.node! }

  get heartbeats (): number {
    return this.published.filter(({ kind, body }) =>
      kind === 'presence' && (body as { type: string }).type === 'beat').length
  }

  /** Begins an outage, which the engine reports. To the other nodes it is the same as a crash. */
  disconnect (): void { this.#network.goDown(this.#inner) }

  reconnect (): void { this.#network.goUp(this.#inner) }

  /** Ends the subscription to a channel, and rejects every new one. */
  async forbid (channel: string): Promise<void> {
    this.#forbidden = channel
    await this.engine.unsubscribe(channel)
    this.#listener!.dropped(channel, new Error('not allowed'))
  }

  /** Delays all traffic, or the first connect, until `release`, like a blocked process. */
  stall (): void { this.#isStalled = true }

  release (): void {
    this.#isStalled = false
    this.delaysReceived = NONE
    for (const resume of this.#delayed.splice(0)) resume()
  }

  /** Passes a payload to the node, as if the broker had delivered it. */
  deliver (channel: string, payload: Uint8Array): void { this.#listener!.receive(channel, payload) }

  async #publish (channel: string, payload: Uint8Array): Promise<void> {
    const publication = read(channel, Buffer.from(payload))
    this.published.push(publication)
    if (this.#isStalled) await new Promise<void>((resolve) => this.#delayed.push(resolve))
    await this.#inner.publish(this.losesSent(publication) ? 'lost' : channel, publication.payload)
  }

  #intercept (listener: EngineListener): EngineListener {
    this.#listener = listener
    const receive: EngineListener['receive'] = (channel, payload) => {
      const publication = read(channel, payload)
      if (this.losesReceived(publication)) return
      const deliver = (): void => this.deliver(channel, payload)
      if (this.#isStalled || this.delaysReceived(publication)) this.#delayed.push(deliver)
      else deliver()
    }
    return new Proxy(listener, {
      get: (_target, name: keyof EngineListener) =>
        name === 'receive' ? receive : listener[name]?.bind(listener)
    })
  }
}

function read (channel: string, payload: Uint8Array): Publication {
  return { channel, payload, ...decodeEnvelope(payload) }
}
