// Needs its own process: it subscribes to Fastify's tracing channel.
// However an upgrade ends, it ends for a wrapper of the handler, a tracer and the hooks.
import { tracingChannel } from 'node:diagnostics_channel'
import fastifyWebsocket from '@fastify/websocket'
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { Test } from 'tap'
import websock from '../../src/index.ts'
import { test, type FrozenClock } from '../helpers/frozen-clock.ts'
import { connectRaw, handshake, openRaw } from '../helpers/raw.ts'
import { LONG } from '../helpers/scale.ts'
import { buildApp, listen, startServer, type App } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'
import { lendToHandlers } from './lend-to-handlers.ts'

const TIMEOUTS = { upgradeTimeoutMs: 1000, closeTimeoutMs: 500 }
const REQUEST = handshake('/', { Origin: 'https://example.com' })
const failure = (): Error => Object.assign(new Error('rejected'), { statusCode: 409 })

/** Who rejects the upgrade, and the status that a client then receives. */
const REJECTIONS = {
  nobody: 101,
  'the origin check': 403,
  'a preHandler hook that throws': 409,
  'a preHandler hook that returns the reply': 409,
  'a wrapper that throws': 409,
  'a wrapper that returns the reply': 409,
  'a wrapper that returns nothing': 200,
  'the schema': 400,
  maxConnections: 503,
  'an onSend hook': 409
}
type Rejection = keyof typeof REJECTIONS

type Step = () => Promise<void>
type ErrorHandler = (error: any, request: FastifyRequest, reply: FastifyReply) => unknown

const ERROR_HANDLERS: Record<string, (step: Step) => ErrorHandler> = {
  sync: () => (error, _request, reply) => { reply.code(error.statusCode).send('no') },
  'async, returning a body': (step) => async (error, _request, reply) => {
    await step()
    reply.code(error.statusCode)
    return 'no'
  },
  'async, returning the reply': (step) => async (error, _request, reply) => {
    await step()
    return reply.code(error.statusCode).send('no')
  },
  'async, returning nothing': (step) => async (error, _request, reply) => {
    await step()
    reply.code(error.statusCode)
  }
}

interface Setup {
  readonly rejection: Rejection
  readonly errorHandler: string
  readonly hasAsyncOnSend: boolean
  readonly hasWrapper: boolean
}

const OBSERVERS = {
  'a wrapper and a tracer': { hasWrapper: true, hasTracer: true },
  ...LONG && {
    'a wrapper': { hasWrapper: true, hasTracer: false },
    'a tracer': { hasWrapper: false, hasTracer: true }
  }
}
const TESTED_ERROR_HANDLERS = LONG ? Object.keys(ERROR_HANDLERS) : ['async, returning nothing']

for (const [observer, { hasWrapper, hasTracer }] of Object.entries(OBSERVERS)) {
  for (const rejection of Object.keys(REJECTIONS) as Rejection[]) {
    test(`an upgrade that is rejected by ${rejection} ends for ${observer}`, async (t, clock) => {
      const spans = hasTracer ? trace(t) : new Set()
      for (const errorHandler of TESTED_ERROR_HANDLERS) {
        for (const hasAsyncOnSend of LONG ? [false, true] : [true]) {
          const setup = { rejection, errorHandler, hasAsyncOnSend, hasWrapper }
          await assertEveryEnding(t, clock, setup, spans)
        }
      }
    })
  }
}

/** Lets one upgrade run to its end, and then interrupts another in each of its async steps. */
async function assertEveryEnding (t: Test, clock: FrozenClock, setup: Setup, spans: Set<unknown>) {
  let steps = 0
  let slowAt = 0
  let slowStep = gate()
  const step = () => ++steps === slowAt ? slowStep.opened : turns()
  let responses = 0
  let settlements = 0
  let inUse = (): number => 0
  const { app, port, logs } = await startServer(t, (app) => {
    app.get('/other', { websocketHandler: {} })
    inUse = declareRoute(app, setup, step, {
      websocketOptions: { checkOrigin: () => setup.rejection !== 'the origin check' },
      websocketHandler: {},
      async onRequest (_request: unknown, reply: FastifyReply) {
        const count = (): void => { settlements++ }
        reply.then(count, count)
      },
      async onResponse () { responses++ }
    })
  }, { websock: { ...TIMEOUTS, maxConnections: setup.rejection === 'maxConnections' ? 1 : 100 } })
  const other = await openRaw(t, port, { path: '/other' })

  async function assertEnded (title: string): Promise<void> {
    await until(() => responses > 0 && inUse() === 0 && spans.size === 0, title)
    await turns()
    const repeats = logs.splice(0).filter(({ msg }) => /already sent/.test(msg))
    t.strictSame(
      { responses, settlements, repeats }, { responses: 1, settlements: 1, repeats: [] }, title
    )
    responses = settlements = steps = 0
  }

  // This client never closes its socket, and no time passes.
  const patient = (await connectRaw(t, port, { allowHalfOpen: true })).write(REQUEST)
  await patient.until(({ status }) => status === REJECTIONS[setup.rejection])
  const stepCount = steps
  await assertEnded(JSON.stringify(setup))
  patient.socket.destroy()

  for (slowAt = 1; slowAt <= stepCount; slowAt++) {
    for (const ending of ['disconnect', 'timeout']) {
      slowStep = gate()
      const client = (await connectRaw(t, port)).write(REQUEST)
      await until(() => steps === slowAt)
      if (ending === 'timeout') await clock.advance(TIMEOUTS.upgradeTimeoutMs + 1)
      else client.socket.resetAndDestroy()
      await until(() => app.websock.stats().upgradesPending === 0)
      slowStep.open()
      for (let i = 0; i <= stepCount; i++) await turns()
      // Nothing shows that such an error handler has finished.
      if (setup.errorHandler.endsWith('nothing')) await clock.advance(TIMEOUTS.closeTimeoutMs)
      await assertEnded(`${JSON.stringify(setup)}: ${ending} in step ${slowAt}`)
    }
  }
  other.socket.destroy()
}

/** Returns a function that counts the calls of the outer wrapper that have not ended. */
function declareRoute (app: App, setup: Setup, step: Step, options: object): () => number {
  const { rejection } = setup
  if (rejection.startsWith('a wrapper')) {
    app.addHook('onRoute', (route) => {
      route.handler = async (_request, reply) => {
        await step()
        if (rejection.endsWith('throws')) throw failure()
        return rejection.endsWith('reply') ? reply.code(409).send() : undefined
      }
    })
  }
  const inUse = setup.hasWrapper ? lendToHandlers(app) : () => 0
  const checkResponse = ({ statusCode }: FastifyReply): void => {
    if (rejection === 'an onSend hook' && statusCode < 400) throw failure()
  }
  app.get('/', {
    ...options,
    schema: { querystring: { type: 'object', required: rejection === 'the schema' ? ['a'] : [] } },
    attachValidation: true,
    errorHandler: ERROR_HANDLERS[setup.errorHandler]!(step),
    async preHandler (_request: FastifyRequest, reply: FastifyReply) {
      await step()
      if (rejection === 'a preHandler hook that throws') throw failure()
      if (rejection === 'a preHandler hook that returns the reply') return reply.code(409).send()
    },
    onSend: setup.hasAsyncOnSend
      ? async (_request: unknown, reply: FastifyReply) => {
        await step()
        checkResponse(reply)
      }
      : (_request: unknown, reply: FastifyReply, _payload: unknown, done: () => void) => {
          checkResponse(reply)
          done()
        }
  } as never)
  return inUse
}

/** Returns the open spans of a tracer that follows Fastify's documentation. */
function trace (t: Test, events: string[] = []): Set<unknown> {
  const spans = new Set<unknown>()
  const channel = tracingChannel<{ async: boolean }>('fastify.request.handler')
  const subscribers = {
    start (span: object) {
      events.push('start')
      spans.add(span)
    },
    end (span: { async: boolean }) {
      events.push('end')
      if (!span.async) spans.delete(span)
    },
    asyncStart () { events.push('asyncStart') },
    asyncEnd (span: object) {
      events.push('asyncEnd')
      spans.delete(span)
    },
    error () { events.push('error') }
  }
  channel.subscribe(subscribers)
  t.teardown(() => channel.unsubscribe(subscribers))
  return spans
}

for (const rejection of Object.keys(REJECTIONS) as Rejection[]) {
  // Fastify alone has neither check.
  if (rejection === 'maxConnections' || rejection === 'the origin check') continue
  test(`a tracer sees what it does with Fastify alone, if ${rejection} rejects`, async (t) => {
    const events: string[] = []
    trace(t, events)
    const handler = (request: FastifyRequest, reply: FastifyReply) =>
      reply.send(request.validationError)
    for (const errorHandler of TESTED_ERROR_HANDLERS) {
      const setup = { rejection, errorHandler, hasAsyncOnSend: true, hasWrapper: true }
      const { app: alone } = buildApp(t)
      declareRoute(alone, setup, turns, { handler })
      const servers = [
        await listen(alone),
        await startServer(t, (app) => declareRoute(app, setup, turns, { websocketHandler: {} }))
      ]
      const seen: string[][] = []
      for (const { port } of servers) {
        const client = (await connectRaw(t, port)).write(handshake('/'))
        await client.until(({ status }) => status > 0)
        await turns()
        client.socket.destroy()
        seen.push(events.splice(0))
      }
      t.strictSame(seen[1], seen[0], errorHandler)
    }
  })
}

test('a wrapper ends closeTimeoutMs after a disconnect in a hung hook', async (t, clock) => {
  let inUse = (): number => NaN
  const { app, port } = await startServer(t, (app) => {
    inUse = lendToHandlers(app)
    app.get('/', { onSend: () => gate().opened, websocketHandler: {} })
  }, { websock: TIMEOUTS })
  const client = (await connectRaw(t, port)).write(handshake('/'))
  await until(() => inUse() === 1)
  client.socket.resetAndDestroy()
  await until(() => app.websock.stats().upgradesPending === 0)
  await clock.advance(TIMEOUTS.closeTimeoutMs - 1)
  t.equal(inUse(), 1, 'the hook may still use what the wrapper lends')
  await clock.advance(1)
  await turns()
  t.equal(inUse(), 0)
})

test('a wrapper and a tracer end if the app closes during a hung onSend hook', async (t, clock) => {
  const spans = trace(t)
  let inUse = (): number => NaN
  const { app, port } = await startServer(t, (app) => {
    inUse = lendToHandlers(app)
    app.get('/', { onSend: () => gate().opened, websocketHandler: {} })
  }, { websock: TIMEOUTS })
  const client = (await connectRaw(t, port)).write(handshake('/'))
  await until(() => inUse() === 1)
  const closing = app.close()
  await client.until(({ status }) => status === 503)
  await clock.advance(TIMEOUTS.closeTimeoutMs)
  await turns()
  t.strictSame([inUse(), spans.size], [0, 0])
  await clock.runUntilSettled(closing)
})

test('onResponse waits without a limit for a hook that precedes the response', async (t, clock) => {
  const pool = gate()
  const events: string[] = []
  const { app, port } = await startServer(t, (app) => {
    app.get('/', {
      async preHandler () {
        events.push('waiting')
        await pool.opened
        events.push('acquired')
      },
      async onResponse () { events.push('released') },
      websocketHandler: {}
    })
  }, { websock: TIMEOUTS })
  const client = (await connectRaw(t, port)).write(handshake('/'))
  await until(() => events.length === 1)
  client.socket.resetAndDestroy()
  await until(() => app.websock.stats().upgradesPending === 0)
  await clock.advance(10 * TIMEOUTS.closeTimeoutMs)
  pool.open()
  await until(() => events.length === 3)
  t.strictSame(events, ['waiting', 'acquired', 'released'])
})

test('onResponse runs if a wrapper destroys the socket and returns nothing', async (t) => {
  const statuses: number[] = []
  const { port } = await startServer(t, (app) => {
    app.addHook('onRoute', (route) => {
      route.handler = async (request) => {
        await turns()
        request.socket.destroy()
      }
    })
    app.get('/', {
      async onResponse (_request, reply) { statuses.push(reply.statusCode) },
      websocketHandler: {}
    })
  })
  const client = await connectRaw(t, port)
  client.write(handshake('/'))
  await until(() => statuses.length > 0)
  t.strictSame(statuses, [499])
})

test('a hook that awaits its response continues if the client leaves', async (t) => {
  const onSend = gate()
  const events: string[] = []
  const { app, port } = await startServer(t, (app) => {
    app.get('/', {
      async onRequest (_request, reply) {
        events.push('sending')
        await reply.code(401).send()
        events.push('sent')
      },
      async preHandler () { events.push('preHandler') },
      onSend: () => onSend.opened,
      websocketHandler: {}
    })
  })
  const client = (await connectRaw(t, port)).write(handshake('/'))
  await until(() => events.length === 1)
  client.socket.resetAndDestroy()
  await until(() => app.websock.stats().upgradesPending === 0)
  onSend.open()
  await until(() => events.length > 1)
  await turns()
  t.strictSame(events, ['sending', 'sent'])
})

for (const hook of ['onRequest', 'preHandler', 'onSend']) {
  for (const hasTracer of [false, true]) {
    const title = `a callback that ${hook} gives to reply.then runs after init and onResponse`
    test(`${title}${hasTracer ? ', under a tracer' : ''}`, async (t) => {
      const spans = hasTracer ? trace(t) : new Set()
      const loaded = gate()
      const events: string[] = []
      let inUse = (): number => NaN
      const { port, logs } = await startServer(t, (app) => {
        inUse = lendToHandlers(app)
        app.get('/', {
          async [hook] (_request: unknown, reply: FastifyReply) {
            reply.then(() => events.push('fulfilled'), () => events.push('rejected'))
          },
          async onResponse () { events.push('onResponse') },
          websocketHandler: {
            async init () {
              await loaded.opened
              events.push('init')
            }
          }
        })
      })
      const client = await openRaw(t, port)
      await turns()
      t.strictSame([events, inUse(), spans.size], [[], 0, 0], 'wrappers and spans end at the 101')
      loaded.open()
      await turns()
      t.strictSame({ events, logs }, { events: ['init', 'onResponse', 'fulfilled'], logs: [] })
      client.socket.destroy()
    })
  }
}

test('a reply settles after init without an onResponse hook or a logger', async (t) => {
  let isSettled = false
  const { port } = await startServer(t, (app) => {
    app.get('/', {
      async onRequest (_request, reply) { reply.then(() => { isSettled = true }, t.error) },
      websocketHandler: {}
    })
  }, { fastify: { logger: false } })
  const client = await openRaw(t, port)
  await t.resolves(until(() => isSettled))
  client.socket.destroy()
})

for (const [name, plugin] of Object.entries({ fastifyWebsocket, websock })) {
  test(`the reply of an unported route settles when its socket closes (${name})`, async (t) => {
    let isSettled = false
    const { app } = buildApp(t)
    await app.register(plugin as typeof websock)
    app.get('/', {
      websocket: true,
      async onRequest (_request, reply) { reply.then(() => { isSettled = true }, t.error) }
    }, () => {})
    const client = await openRaw(t, (await listen(app)).port)
    await turns()
    t.equal(isSettled, false)
    client.socket.destroy()
    await t.resolves(until(() => isSettled))
  })
}

test('handlerTimeout does not fire after the 101 under a tracer', async (t, clock) => {
  trace(t)
  let signal: AbortSignal | undefined
  const { port, logs } = await startServer(t, (app) => {
    app.get('/', {
      handlerTimeout: 100,
      websocketHandler: { init ({ request }) { signal = request.signal } }
    })
  })
  const client = await openRaw(t, port)
  await clock.advance(200)
  t.strictSame({ aborted: signal?.aborted, logs }, { aborted: false, logs: [] })
  client.socket.destroy()
})
