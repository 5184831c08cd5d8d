// A client and a real route, linked in memory, for tests on the clock of `exactTest`.
import { connect, createApi } from '../../../src/client/index.ts'
import { typed } from '../../../src/index.ts'
import { InjectedWebSocket } from '../../../src/testing/injected-websocket.ts'
import { startUntyped, type Teardown, type UntypedRoute } from '../server.ts'
import { turns, until } from '../until.ts'
import { RECONNECT_MS, replace, type Options } from './simulation.ts'

type Route = Omit<UntypedRoute, 'schema'>

/** What a test controls of the network. */
interface Network {
  isReachable: boolean
  /** While the uplink is stalled, the deliveries that it holds. */
  stalled: Array<() => void> | undefined
}

/** Makes `Date.now` follow the frozen clock, and fixes the backoff at `RECONNECT_MS`. */
export function fixClientTime (t: Teardown): Options {
  const offset = Date.now() - performance.now()
  replace(t, Date, 'now', () => offset + performance.now())
  // As with real timers, a delay of a fraction of a millisecond must let time pass.
  const { setTimeout } = globalThis
  replace(t, globalThis, 'setTimeout', (task: () => void, ms = 0, ...args: []) =>
    setTimeout(task, Math.ceil(ms), ...args))
  replace(t, Math, 'random', () => 0.5)
  return { firstWaitMs: 2 * RECONNECT_MS, maxWaitMs: 2 * RECONNECT_MS }
}

/** Returns a client of the route. If that is reachable, the client has its first receipt. */
export async function linkToRoute (
  t: Teardown, route: Route, options: Options = {}, isReachable = true
) {
  const receive = route.websocketHandler.handleIn && typed()
  const schema = { websocket: { receive, send: typed() } }
  const { app } = await startUntyped(t, { schema, ...route })
  const network: Network = { isReachable, stalled: undefined }
  const sockets: InjectedWebSocket[] = []
  class Socket extends InjectedWebSocket {
    constructor (url: string | URL) {
      if (!network.isReachable) throw new Error('unreachable')
      super(app, url, {})
      sockets.push(this)
    }

    override send (data: string): void {
      if (network.stalled) network.stalled.push(() => super.send(data))
      else super.send(data)
    }
  }
  const client = connect<any>(() => 'ws://localhost/', {
    WebSocket: Socket, ...fixClientTime(t), ...options as object
  })
  t.teardown(() => client.close())
  /** The reasons of the closes, other than those of the network. */
  const closes: string[] = []
  client.subscribe((state) => {
    if (state.status === 'waiting' && state.code !== 1006) closes.push(state.reason)
  })

  /** Resolves when the client is connected, and has sent what is due. No time passes. */
  async function goOnline (): Promise<void> {
    network.isReachable = true
    if (client.getSnapshot().status === 'waiting') client.wake()
    await until(() => client.getSnapshot().status === 'open')
    await turns()
  }

  function goOffline (): void {
    network.isReachable = false
    sockets.at(-1)?.onclose?.({ code: 1006, reason: '' })
  }

  if (isReachable) await goOnline()
  else await until(() => client.getSnapshot().status === 'waiting')
  const api: any = createApi(client as never)
  return { client, api, network, closes, goOnline, goOffline }
}

export type Link = Awaited<ReturnType<typeof linkToRoute>>
