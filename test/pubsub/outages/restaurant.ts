// An app that removes users as the manual does, and a broker outage of 40 s under its traffic.
import type { Test } from 'tap'
import {
  connect, createApi, joinRoom, type Api, type ReplyError
} from '../../../src/client/index.ts'
import { createProcedure, topic, typed, type Engine } from '../../../src/index.ts'
import { injectWebSocket } from '../../../src/testing/index.ts'
import { addUntyped, startServer, type App } from '../../helpers/server.ts'

const OUTAGE_MS = 40_000
const STEP_MS = 250
const REMOVAL_AT_MS = 2_000
/** Longer than the broker's clients need to reconnect, and than two rounds of reloads. */
const AFTERWARDS_MS = 20_000
const JOINS = ['guarded', 'plain', 'following'] as const
const NEWS = topic<{ Message: number }>('news', { keep: { messages: 10, ms: 600_000 } })

export interface Outage {
  readonly engines: readonly [Engine, Engine]
  readonly begin: () => void
  readonly end: () => void
  /** How long after the beginning a new page connects, joins and starts to order. */
  readonly newPageAtMs: number
  /** Lets this much time pass. */
  readonly pass: (ms: number) => Promise<unknown>
}

interface Screen {
  readonly name: typeof JOINS[number]
  readonly app: App
  tickets: Set<number>
  isLive: boolean
  error?: string
}

/** The database that the nodes share, and their procedures. */
class Restaurant {
  readonly staff = new Set(['ann', 'bob', 'cid', 'eve'])
  /** Who has ordered each ticket. */
  readonly orders: string[] = []

  readonly #anyone = createProcedure<{ State: { user: string } }>()
  readonly #member = this.#anyone.use(async (_input, { state, revokeOn }) => {
    await revokeOn(`login ${state.user}`)
    if (!this.staff.has(state.user)) {
      throw Object.assign(new Error('removed'), { statusCode: 403, code: 'REMOVED' })
    }
  })

  readonly procedures = {
    order: this.#member.mutation({
      handler: (_input, { state, server }) => {
        server.websock.broadcast('grill', this.orders.push(state.user) - 1)
      }
    }),
    remove: this.#member.mutation({
      input: typed<string>(),
      handler: async (user, { server }) => {
        this.staff.delete(user)
        await server.websock.revoke(`login ${user}`, { code: 'REMOVED' })
      }
    }),
    guarded: this.#member.join({
      message: typed<number>(), handler: (_input, call) => this.#load(call.subscribe('grill'))
    }),
    plain: this.#anyone.join({
      message: typed<number>(), handler: (_input, call) => this.#load(call.subscribe('grill'))
    }),
    following: this.#anyone.join({
      message: typed<number>(), handler: (_input, call) => this.#load(call.follow(NEWS))
    })
  }

  async #load (subscribed: Promise<unknown>): Promise<number[]> {
    await subscribed
    return [...this.orders.keys()]
  }
}

/** Every user orders four times a second, on the connection of their screens. Eve is removed. */
export async function expectOutageSurvived (t: Test, outage: Outage): Promise<void> {
  const restaurant = new Restaurant()
  const [first, second] = [
    await startNode(t, restaurant, outage.engines[0]),
    await startNode(t, restaurant, outage.engines[1])
  ]
  const ann = openPage(t, first, 'ann', JOINS)
  const bob = openPage(t, second, 'bob', JOINS)
  const eve = openPage(t, second, 'eve', ['guarded'])
  const pages = [ann, bob, eve]
  const screens = (): Screen[] => pages.flatMap((page) => page.screens)
  while (!screens().every(({ isLive }) => isLive)) await outage.pass(STEP_MS)

  const writes: Array<Promise<{ user: string, ms: number, outcome: string }>> = []
  async function keepOrdering (ms: number, observe: () => void): Promise<void> {
    const endsAt = performance.now() + ms
    while (performance.now() < endsAt) {
      for (const { user, api } of pages) {
        const sentAt = performance.now()
        writes.push(api.order().then(() => 'ok', ({ code }: ReplyError) => code)
          .then((outcome) => ({ user, outcome, ms: performance.now() - sentAt })))
      }
      await outage.pass(STEP_MS)
      observe()
    }
  }
  await keepOrdering(2_000, () => {})

  outage.begin()
  const beganAt = performance.now()
  let liveForMs = 0
  const noteLive = (): void => {
    if (screens().some(({ isLive }) => isLive)) liveForMs = performance.now() - beganAt
  }
  setTimeout(() => pages.push(openPage(t, first, 'cid', JOINS)), outage.newPageAtMs)
  await keepOrdering(REMOVAL_AT_MS, noteLive)
  // On a connection of its own, because it can wait 5 s for the broker.
  const removal = openPage(t, first, 'ann', []).api.remove('eve').catch((error: unknown) => error)
  while (restaurant.staff.has('eve')) await keepOrdering(STEP_MS, noteLive)
  const ordersBeforeRemoval = restaurant.orders.length
  await keepOrdering(beganAt + OUTAGE_MS - performance.now(), noteLive)

  outage.end()
  const reconnectedAt = new Map<App, number>()
  const recoveryMs = new Map<Screen, number>()
  await keepOrdering(AFTERWARDS_MS, () => {
    for (const screen of screens()) {
      const { app, isLive } = screen
      if (app.websock.stats().engine?.connected !== true) continue
      if (!reconnectedAt.has(app)) reconnectedAt.set(app, performance.now())
      if (isLive && !recoveryMs.has(screen)) {
        recoveryMs.set(screen, performance.now() - reconnectedAt.get(app)!)
      }
    }
  })
  const repeatedRemoval = ann.api.remove('eve')
  await outage.pass(2_000)

  const results = await Promise.all(writes)
  const slowestWriteMs = Math.max(...results.map(({ ms }) => ms))
  const slowestRecoveryMs = Math.max(...recoveryMs.values())
  const figures = { writes: results.length, slowestWriteMs, liveForMs, slowestRecoveryMs }
  const summary = JSON.stringify(figures, (_key, n) => typeof n === 'number' ? Math.round(n) : n)
  t.ok(slowestWriteMs <= 5_000, `no write waits longer than 5 s: ${summary}`)
  t.ok(liveForMs <= 8_000, 'no stale screen is live for more than 8 s')
  t.ok(slowestRecoveryMs <= 2_000, 'screens are live within 2 s of the reconnect')
  t.strictSame(
    [...new Set(results.filter(({ outcome }) => outcome !== 'ok')
      .map(({ user, outcome }) => `${user} ${outcome}`))],
    ['eve REMOVED'], 'no other write fails'
  )
  t.notOk(restaurant.orders.includes('eve', ordersBeforeRemoval), 'a removed user writes nothing')
  t.match(await removal, { statusCode: 503, message: /try again$/ })
  await t.resolves(repeatedRemoval)
  for (const screen of screens()) {
    const { name, isLive, error, tickets } = screen
    if (eve.screens.includes(screen)) t.strictSame([isLive, error], [false, 'REMOVED'])
    else if (name === 'following') t.ok(isLive)
    else t.strictSame([isLive, tickets.size], [true, restaurant.orders.length], name)
  }
}

async function startNode (t: Test, { procedures }: Restaurant, engine: Engine): Promise<App> {
  const { app } = await startServer(t, (app) => {
    const init = ({ query }: any, ws: any): unknown => ws.ok({ user: query.user })
    addUntyped(app, {
      '/': { schema: { websocket: {} }, websocketHandler: { init, procedures } }
    })
  }, { websock: { engine } })
  return app
}

/** Connects a client with the default backoff, and joins each of these procedures. */
function openPage (t: Test, app: App, user: string, names: ReadonlyArray<Screen['name']>) {
  const options = { WebSocket: injectWebSocket(app), onError () {} }
  const client = connect<any>(`ws://localhost/?user=${user}`, options)
  t.teardown(() => client.close())
  const api = createApi(client) as Api<Restaurant['procedures']>
  const screens = names.map((name) => {
    const screen: Screen = { name, app, tickets: new Set(), isLive: false }
    joinRoom(api[name], undefined, {
      onJoin: ({ result }) => Object.assign(screen, { tickets: new Set(result), isLive: true }),
      onMessage: (ticket) => screen.tickets.add(ticket),
      onInterrupt: () => { screen.isLive = false },
      onError: ({ code }) => Object.assign(screen, { error: code, isLive: false })
    })
    return screen
  })
  return { user, api, screens }
}
