// Runs each scenario through `drive` and over TCP with `connect`, and compares what happened.
import { setTimeout as delay } from 'node:timers/promises'
import { Type } from '@fastify/type-provider-typebox'
import type { FastifyInstance } from 'fastify'
import t, { type Test } from 'tap'
import websock, { topic, typed } from '../../src/index.ts'
import { connect, drive } from '../../src/testing/index.ts'
import { buildApp, startServer, type UntypedRoute } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

interface Scenario {
  /** Declares the routes and returns the one at `/tested`. Its handler logs to `events`. */
  readonly setUp: (app: FastifyInstance, events: unknown[]) => Promise<UntypedRoute> | UntypedRoute
  readonly messages?: readonly unknown[]
  /** How many messages the client receives before it disconnects. */
  readonly receives: number
  readonly events?: readonly unknown[]
}

interface Outcome {
  readonly received: readonly unknown[]
  readonly events: readonly unknown[]
}

async function prepare (t: Test, { setUp }: Scenario) {
  const app = buildApp(t).app as unknown as FastifyInstance
  await app.register(websock)
  const events: unknown[] = []
  const route = await setUp(app, events)
  app.get('/tested', route as never)
  return { app, route, events }
}

/** Never polls: each step must resolve only when its effects are complete. */
async function runDriven (t: Test, scenario: Scenario): Promise<Outcome> {
  const { app, route, events } = await prepare(t, scenario)
  const driven = await drive(route, { app, timeoutMs: 20_000 })
  for (const message of scenario.messages ?? []) await driven.receive(message as never)
  const received = [...driven.sent]
  await driven.disconnect()
  return { received, events: [...events] }
}

async function runConnected (t: Test, scenario: Scenario): Promise<Outcome> {
  const { app, events } = await prepare(t, scenario)
  const client = await connect(app, '/tested', { timeoutMs: 20_000 })
  for (const message of scenario.messages ?? []) client.send(message as never)
  await until(() => client.received.length >= scenario.receives)
  await client.close()
  await app.close()
  return { received: client.received, events }
}

const json = { websocket: { receive: typed(), send: typed() } }
const log = topic<{ Message: { n: number } }>('log', { keep: { messages: 3000, ms: 60_000 } })

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'an async terminate': {
    setUp: (_app, events) => ({
      schema: { websocket: {} },
      websocketHandler: {
        async terminate ({ type }) {
          await delay(30)
          events.push(type)
        }
      }
    }),
    receives: 0,
    events: ['remote']
  },
  'a task that cleans up before terminate': {
    setUp: (_app, events) => ({
      schema: { websocket: {} },
      websocketHandler: {
        init (_args, ws) {
          ws.run(async (signal: AbortSignal) => {
            await new Promise((resolve) => { signal.addEventListener('abort', resolve) })
            await delay(30)
            events.push('task')
          })
        },
        terminate: () => { events.push('terminate') }
      }
    }),
    receives: 0,
    events: ['task', 'terminate']
  },
  'two routes that share a handler and differ in their schemas': {
    setUp (app) {
      const init = (_args: unknown, ws: any): unknown => ws.push({ name: 'ann', salary: 1 })
      const websocketHandler = { init }
      const send = Type.Object({ name: Type.String() })
      app.get('/guests', { schema: { websocket: { send } }, websocketHandler } as never)
      return { schema: { websocket: { send: typed() } }, websocketHandler }
    },
    receives: 1
  },
  'two routes that share a handler and differ in their hooks': {
    setUp (app) {
      const route = { schema: { websocket: {} }, websocketHandler: {} }
      const onRequest = async (): Promise<void> => { throw new Error('staff only') }
      app.get('/staff', { ...route, onRequest } as never)
      return route
    },
    receives: 0
  },
  'a long replay': {
    async setUp (app) {
      app.addHook('onReady', async () => {
        for (let n = 0; n < 3000; n++) await app.websock.broadcast(log, { n })
      })
      return {
        schema: { websocket: { send: Type.Object({ n: Type.Integer() }) } },
        websocketHandler: {
          async init (_args, ws) { await ws.follow(log, '', { last: 3000 }) }
        }
      }
    },
    receives: 3000
  },
  'a result that is larger than the send buffer': {
    setUp: () => ({
      schema: json,
      websocketOptions: { maxBufferedBytes: 65_536 },
      websocketHandler: {
        handleIn: (count, _state, ws) => ws.push(Array(count).fill('x'.repeat(20_000)))
      }
    }),
    messages: [200],
    receives: 200
  },
  'raw frames': {
    setUp: (_app, events) => ({
      schema: { websocket: {} },
      websocketHandler: {
        handleIn ({ opcode, data }, _state, ws) {
          events.push(`${opcode} ${data}`)
          return ws.push('ok')
        }
      }
    }),
    messages: [
      { opcode: 'text', data: 'hi' }, { opcode: 'binary', data: Buffer.from('bytes') }, { n: 1 }
    ],
    receives: 3,
    events: ['text hi', 'binary bytes', 'text {"n":1}']
  },
  'a JSON message that looks like a raw frame': {
    setUp: (_app, events) => ({
      schema: json,
      websocketHandler: {
        handleIn (message, _state, ws) {
          events.push(message)
          return ws.push('ok')
        }
      }
    }),
    messages: [{ opcode: 'text', data: 'hi' }],
    receives: 1,
    events: [{ opcode: 'text', data: 'hi' }]
  }
}

/** Positions differ from app to app. */
const withoutPositions = ({ received }: Outcome): string =>
  JSON.stringify(received, (key, value) => key === 'position' ? undefined : value)

for (const [name, scenario] of Object.entries(SCENARIOS)) {
  void t.test(`drive and connect agree on ${name}`, async (t) => {
    const driven = await runDriven(t, scenario)
    const connected = await runConnected(t, scenario)
    t.equal(driven.received.length, scenario.receives)
    t.ok(withoutPositions(driven) === withoutPositions(connected), 'the same messages arrive')
    t.strictSame(driven.events, scenario.events ?? [])
    t.strictSame(connected.events, scenario.events ?? [])
  })
}

function defineRoute (id: object = { type: 'string' }): any {
  return {
    schema: { params: { type: 'object', properties: { id } }, websocket: { send: typed() } },
    websocketHandler: {
      init: ({ params, request }: any, ws: any) => ws.push({ params, url: request.url })
    }
  }
}

const CASES = [
  { pattern: '/devices/:id?', url: '/devices', seen: {} },
  { pattern: '/devices/:id?', url: '/devices', id: { type: 'integer' }, seen: {} },
  { pattern: '/devices/:id?', url: '/devices', id: { default: 'lobby' }, seen: { id: 'lobby' } },
  { pattern: '/devices/:id?/', url: '/devices/', seen: {} },
  { pattern: '/:id?', url: '/', seen: {} },
  { pattern: '/:site/:id?', url: '/a', params: { site: 'a' }, seen: { site: 'a' } },
  { pattern: '/devices/:id?', url: '/devices/7', params: { id: '7' }, seen: { id: '7' } },
  { pattern: '/devices/:id?', url: '/devices/', params: { id: '' }, seen: { id: '' } },
  { pattern: '/:name.:id?', url: '/a.', params: { name: 'a' }, seen: { name: 'a', id: '' } }
]

for (const { pattern, url, id, params = {}, seen } of CASES) {
  const title = `drive gives ${pattern} the params of a client of ${url}: ${JSON.stringify(seen)}`
  void t.test(title, async (t) => {
    const route = defineRoute(id)
    const { app } = await startServer(t, (app) => app.get(pattern, route))
    await using client = await connect(app, url, { timeoutMs: 20_000 })
    t.strictSame(await client.next(), { params: seen, url })
    await using driven = await drive(route, { app, params, timeoutMs: 20_000 })
    t.strictSame(driven.sent, [{ params: seen, url }])
  })
}
