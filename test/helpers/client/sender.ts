import { once } from 'node:events'
import { WebSocket } from 'ws'
import {
  ClientError, connect, createApi, type Client, type ClientOptions, type LostReason,
  type SendResult, type WebSocketConstructor, type WebSocketLike
} from '../../../src/client/index.ts'
import type { Teardown } from '../server.ts'
import { until } from '../until.ts'
import { Site, type Job, type SiteSpec } from './site.ts'

interface Contract { send: any, receive: Job & { event: string }, Procedures: any }
export type Options = ClientOptions<Contract, 'event', 'ref'>

export interface Outcome {
  /** For each connection, the jobs that have begun on it. */
  readonly runs: number[][]
  readonly dropped: number[]
  readonly lost: Array<[number, LostReason]>
  /** The code and reason of each disconnect that the client has not caused. */
  readonly ends: string[]
}

const CLOSED = 3

/** Starts a site, and a sender that is connected to it. */
export async function start (
  t: Teardown, spec: SiteSpec = {}, options: Options = {}
): Promise<{ site: Site, sender: Sender }> {
  const site = await Site.start(t, spec)
  const sender = new Sender(t, site, options)
  await sender.untilOpen()
  return { site, sender }
}

/** The library's client, with a record of what it reports. */
export class Sender {
  readonly client: Client<Contract>
  readonly api: any
  /** They are those of ws, unless the options name another class. */
  readonly sockets: WebSocket[] = []
  readonly dropped: Outcome['dropped'] = []
  readonly lost: Outcome['lost'] = []
  readonly ends: Outcome['ends'] = []
  readonly #site: Pick<Site, 'url' | 'runs'>
  readonly #accepted: number[] = []
  #isClosing = false

  constructor (t: Teardown, site: Pick<Site, 'url' | 'runs'>, options: Options = {}) {
    this.#site = site
    this.client = connect<Contract>(() => site.url, {
      // So short that it passes on a frozen clock too.
      maxWaitMs: 1,
      onDrop: ({ n }) => this.dropped.push(n),
      onLost: ({ n }, reason) => this.lost.push([n, reason]),
      ...options,
      WebSocket: recordInstances(options.WebSocket ?? WebSocket, this.sockets)
    })
    this.api = createApi(this.client)
    this.client.subscribe((state) => {
      if (this.#isClosing || !('code' in state)) return
      this.ends.push(`${state.code} ${state.reason}`.trim())
    })
    t.teardown(() => {
      this.close()
      for (const socket of this.sockets) socket.terminate?.()
    })
  }

  get socket (): WebSocket { return this.sockets.at(-1)! }
  get status (): string { return this.client.getSnapshot().status }
  get hasSocket (): boolean { return this.sockets.some(({ readyState }) => readyState !== CLOSED) }

  /** Sends the jobs in one tick, so that all of them are on the wire before the server reacts. */
  send (...jobs: Array<number | Job>): SendResult[] {
    return jobs.map((given) => {
      const job = typeof given === 'number' ? { n: given } : given
      const result = this.client.send(job)
      if (result !== 'refused') this.#accepted.push(job.n)
      return result
    })
  }

  close (code?: number, reason?: string): void {
    this.#isClosing = true
    this.client.close(code, reason)
  }

  untilOpen (): Promise<void> { return until(() => this.status === 'open') }

  async nextFrame (): Promise<string> { return String((await once(this.socket, 'message'))[0]) }

  /** Waits until each job has begun or is reported. Then closes, which reveals late reports. */
  async finish (): Promise<Outcome> {
    const { dropped, ends, lost } = this
    const { runs } = this.#site
    await until(() => {
      const known = new Set([...runs.flat(), ...dropped, ...lost.map(([n]) => n)])
      return ['open', 'closed'].includes(this.status) && this.#accepted.every((n) => known.has(n))
    }, 'each job begins or is reported')
    this.close()
    await until(() => !this.hasSocket)
    return { runs, dropped, lost, ends }
  }
}

/** Resolves with the result of a call, or with the code and `sent` of its `ClientError`. */
export async function settle (call: Promise<unknown>): Promise<unknown> {
  try {
    return await call
  } catch (error) {
    if (error instanceof ClientError) return { code: error.code, sent: error.sent }
    throw error
  }
}

export function range (first: number, last: number): number[] {
  return Array.from({ length: last - first + 1 }, (_, index) => first + index)
}

function recordInstances (
  Base: WebSocketConstructor, instances: WebSocketLike[]
): WebSocketConstructor {
  return class extends Base {
    constructor (url: string | URL, protocols?: string | string[]) {
      super(url, protocols)
      instances.push(this)
    }
  }
}
