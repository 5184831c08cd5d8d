import { stringify } from 'node:querystring'
import { connect, createApi, joinRoom } from '../../src/client/index.ts'
import { injectWebSocket } from '../../src/testing/index.ts'
import type { InjectedWebSocket } from '../../src/testing/injected-websocket.ts'
import { Sender, type Options } from '../helpers/client/sender.ts'
import type { Teardown } from '../helpers/server.ts'
import type { createViews, Price, Query, ShopNode } from './shop.ts'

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

/** What a join shows, and how often it has loaded that. */
export interface View { price: number | undefined, loads: number }

/** Connects the library's client to `/views`, and returns a function that opens a view on it. */
export function connectViews (t: Teardown, { app }: ShopNode) {
  const WebSocket = injectWebSocket(app)
  const client = connect('ws://localhost/views', { WebSocket, firstWaitMs: 20, maxWaitMs: 2_000 })
  t.teardown(() => client.close())
  const api: any = createApi(client)
  return (path: keyof ReturnType<typeof createViews>, name: string): View => {
    const view: View = { price: undefined, loads: 0 }
    joinRoom(api[path], name, {
      onJoin ({ recovered, result }) {
        // Like `useJoin`, it keeps its value if the missed messages are replayed.
        if (!recovered) view.price = (result as Price).price
        view.loads++
      },
      onMessage (message) { view.price = Math.max(view.price ?? 0, (message as Price).price) }
    })
    return view
  }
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
