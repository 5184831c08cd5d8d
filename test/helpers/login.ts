import cookie from '@fastify/cookie'
import jwt from '@fastify/jwt'
import { WebSocket } from 'ws'
import { defineWebsocketRoute, typed } from '../../src/index.ts'
import { drive } from '../../src/testing/index.ts'
import { openClient } from './client/open-client.ts'
import { startServer, type App, type Teardown } from './server.ts'

export const SECRET = 'a secret of more than 32 characters'
export const REJECTED = { code: 4401, reason: 'login rejected' }
export const ANOTHER_USER = { code: 4401, reason: 'another user is logged in' }

export const inSeconds = (seconds: number): number => Math.floor(Date.now() / 1000) + seconds
export const claimsOf = (sub: string, seconds = 3600) => ({ sub, exp: inSeconds(seconds) })

/** A client class that sends these headers, as a browser sends its cookie and its origin. */
export function withHeaders (headers: Record<string, string>) {
  return class extends WebSocket {
    constructor (url: string, protocols?: string[]) { super(url, protocols, { headers }) }
  }
}

const { now: realNow } = Date

/** Moves `Date.now` ahead until the test ends. A connection notices that at its next message. */
export function skipSeconds (t: Teardown, seconds: number): void {
  const { now } = Date
  t.teardown(() => { Date.now = realNow })
  Date.now = () => now() + seconds * 1000
}

/** Stops `Date.now` at a whole second until the test ends, and returns that time. */
export function stopDate (t: Teardown): number {
  const now = inSeconds(0) * 1000
  t.teardown(() => { Date.now = realNow })
  Date.now = () => now
  return now
}

type Callback = (first: any, second: any, third: any) => unknown

interface Setup {
  readonly path?: string
  readonly handler?: Readonly<Record<string, Callback | object | undefined>>
  readonly websocketOptions?: object
  readonly prepare?: (app: App) => unknown
  readonly level?: 'trace'
  readonly trusted?: (request: unknown, claims: Record<string, unknown>) => boolean
}

/** Serves a route that logs in with a JWT. `handled` gets each message's user and value. */
export async function startLogin (t: Teardown, setup: Setup = {}) {
  const { path = '/', handler, websocketOptions = {}, prepare, level = 'warn' } = setup
  const handled: unknown[][] = []
  const server = await startServer(t, async (app) => {
    await app.register(cookie)
    await app.register(jwt, {
      secret: SECRET,
      cookie: { cookieName: 'token', signed: false },
      ...setup.trusted && { trusted: setup.trusted }
    })
    await prepare?.(app)
    app.get(path, {
      schema: { websocket: { receive: typed(), send: typed() } },
      websocketOptions,
      websocketHandler: {
        async init ({ request }: any, ws: any) {
          const { sub } = await ws.authenticate(() => request.jwtVerify())
          return ws.ok(sub)
        },
        handleIn ({ value }: any, user: string) { handled.push([user, value]) },
        ...handler
      }
    } as never)
  }, { level })

  const sign = (sub: string | number, seconds = 3600, more = {}): string =>
    server.app.jwt.sign({ sub, exp: inSeconds(seconds), ...more })

  /** Connects the library's client, and queues one message. */
  function open (options: object) {
    const ends: string[] = []
    const reports: unknown[] = []
    const report = (message: unknown): void => { reports.push(message) }
    const client = openClient(t, server.url(path), { onDrop: report, onLost: report, ...options })
    client.subscribe((state) => {
      if ('code' in state) ends.push(`${state.code} ${state.reason}`.trim())
    })
    client.send({ value: 1 })
    return { client, ends, reports }
  }
  const errors = (): unknown[] => server.logs.map(({ err }) => err?.message)
  return { ...server, handled, sign, open, errors }
}

/** A route for `drive`, which gives the whole app its fake clock. */
const CLOCK_ROUTE = defineWebsocketRoute({ websocketHandler: {} })

/** Short, so that no step of the fake clock times out long polling. */
export const LIFE_SECONDS = 8
/** When the client of such a login is asked for a token. */
export const UNTIL_ASKED_MS = 6000

/** Like `startLogin`, with `renewForMs`. `Date.now` stops, and `advance` moves the timers. */
export async function startRenewing (
  t: Teardown, { verify, renewForMs = 3_600_000, ...setup }: RenewalSetup = {}
) {
  stopDate(t)
  const server = await startLogin(t, {
    ...setup,
    async prepare (app) {
      app.get('/clock', CLOCK_ROUTE as never)
      await setup.prepare?.(app)
    },
    handler: {
      async init ({ request }, ws) {
        const check = (token: string): unknown =>
          verify === undefined ? request.jwtVerify() : verify(token, request)
        return ws.ok((await ws.authenticate(check, { renewForMs })).sub)
      },
      ...setup.handler
    }
  })
  const clock = await drive(CLOCK_ROUTE, { app: server.app })
  t.teardown(() => clock[Symbol.asyncDispose]())

  /** The results that have occurred. */
  function results (): Record<string, number> {
    const { renewals = {} } = server.app.websock.stats().routes[setup.path ?? '/'] ?? {}
    return Object.fromEntries(Object.entries<number>(renewals).filter(([, count]) => count > 0))
  }
  return { ...server, advance: (ms: number) => clock.advance(ms), results }
}

interface RenewalSetup extends Setup {
  readonly verify?: (token: string, request: any) => unknown
  readonly renewForMs?: number
}
