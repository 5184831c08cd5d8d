import { stringify } from 'node:querystring'
import { injectWebSocket } from '../../src/testing/index.ts'
import type { InjectedWebSocket } from '../../src/testing/injected-websocket.ts'
import { Sender, type Options } from '../helpers/client/sender.ts'
import type { Teardown } from '../helpers/server.ts'
import type { Price, Query, ShopNode } from './shop.ts'

export type Route = 'plain' | 'reloading' | 'ignoring'

export function pathOf (route: Route, query: Query): string {
  return `/${route}?${stringify({ ...query })}`
}

/** The library's client, with the prices that it has received. */
export class Page extends Sender {
  readonly prices: number[]
  /** Whether the hook has rejected an upgrade. */
  wasRejected = false

  constructor (t: Teardown, url: string, options: Options = {}) {
    const prices: number[] = []
    const onMessage = (message: unknown): void => { prices.push((message as Price).price) }
    super(t, { url, runs: [] }, { onMessage, ...options })
    this.prices = prices
    this.client.subscribe((state) => {
      this.wasRejected ||= 'httpStatus' in state && state.httpStatus === 403
    })
  }

  /** The price on the screen. */
  get price (): number | undefined { return this.prices.at(-1) }
  /** The messages that the client has reported as dropped or lost. */
  get failures (): unknown[] { return [...this.dropped, ...this.lost] }
}

/** A client in memory that never reconnects, and has no receipts. */
export class PlainClient {
  readonly frames: any[] = []
  readonly socket: InjectedWebSocket
  /** The close code and reason. */
  end: string | undefined

  constructor (t: Teardown, { app }: ShopNode, path: string) {
    const WebSocket = injectWebSocket(app)
    this.socket = new WebSocket(path) as InjectedWebSocket
    this.socket.onmessage = ({ data }) => this.frames.push(JSON.parse(String(data)))
    this.socket.onclose = ({ code, reason }) => { this.end = `${code} ${reason}`.trim() }
    t.teardown(() => this.socket.close())
  }

  get isOpen (): boolean { return this.socket.readyState === 1 }
  /** The error that has ended this client's join or stream. */
  get error (): any { return this.frames.find(({ error }) => error !== undefined)?.error }

  send (...messages: object[]): void {
    for (const message of messages) this.socket.send(JSON.stringify(message))
  }
}
