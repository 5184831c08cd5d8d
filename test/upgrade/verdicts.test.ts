import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { setImmediate as turn } from 'node:timers/promises'
import * as fc from 'fast-check'
import type { FastifyReply, FastifyRequest } from 'fastify'
import t, { type Test } from 'tap'
import websock from '../../src/index.ts'
import { connect as connectInTest, drive } from '../../src/testing/index.ts'
import { connect } from '../helpers/client.ts'
import { post, TYPE } from '../helpers/polling/server.ts'
import { runs } from '../helpers/random.ts'
import { CAMPAIGN } from '../helpers/scale.ts'
import { buildApp, listen } from '../helpers/server.ts'
import { turns } from '../helpers/until.ts'

// The same protection on a GET route and on a WebSocket route must give the same verdict.

const HOOKS = ['onRequest', 'preParsing', 'preValidation', 'preHandler'] as const
const POSITIONS = [
  'before the plugin',
  ...HOOKS.flatMap((hook) => [`${hook} of the app`, `${hook} of the route`]),
  'around the handler'
]

const RESPONSES: Record<string, (reply: FastifyReply) => unknown> = {
  none: () => {},
  '401 with an object': (reply) => reply.code(401).send({ error: 'unauthorized' }),
  '403 with a stream': (reply) => reply.code(403).send(Readable.from(['forbidden'])),
  '200 with a login page': (reply) => reply.send('Please log in'),
  '204 without a body': (reply) => reply.code(204).send(),
  'a redirect': (reply) => reply.redirect('/login'),
  'a sent error': (reply) => reply.send(unauthorized()),
  'a thrown error': () => { throw unauthorized() }
}

interface Protection {
  readonly position: string
  readonly response: string
  /** What the hook does after it has responded. Only `stops` is what Fastify asks for. */
  readonly style: 'stops' | 'resolves' | 'calls done'
  readonly slowStep: 'none' | 'onSend' | 'preSerialization' | 'error handler'
}

function unauthorized (): Error {
  return Object.assign(new Error('unauthorized'), { statusCode: 401 })
}

/** Starts an app that has a hook in every position, of which a protection activates one. */
async function startApp (t: Test, protection: () => Protection, hasEarlierHooks: boolean) {
  const isAt = (position: string, usesDone: boolean): boolean =>
    protection().position === position && (protection().style === 'calls done') === usesDone
  const respond = (reply: FastifyReply): unknown => RESPONSES[protection().response]!(reply)
  const hooksAt = (position: string): any[] => [
    async (_request: FastifyRequest, reply: FastifyReply) => {
      const result = isAt(position, false) ? respond(reply) : undefined
      if (protection().style === 'stops') return result
    },
    (_request: FastifyRequest, reply: FastifyReply, ...rest: any[]) => {
      if (isAt(position, true)) respond(reply)
      rest.at(-1)()
    }
  ]
  const delay = (step: Protection['slowStep'], proceed: () => void): void => {
    if (protection().slowStep === step) void turn().then(() => turn()).then(proceed)
    else proceed()
  }

  const { app } = buildApp(t)
  for (const hook of hasEarlierHooks ? hooksAt('before the plugin') : []) {
    app.addHook('onRequest', hook)
  }
  // The client that opens a long-polling connection does not poll for the close frame.
  await app.register(websock, { longPolling: true, drain: { timeoutMs: 50 } })
  for (const name of HOOKS) {
    for (const hook of hooksAt(`${name} of the app`)) app.addHook(name as 'onRequest', hook)
  }
  for (const step of ['onSend', 'preSerialization'] as const) {
    app.addHook(step as 'onSend', (_request, _reply, payload, done) => {
      delay(step, () => done(null, payload))
    })
  }
  app.setErrorHandler((_error, _request, reply) => {
    delay('error handler', () => reply.code(401).send('unauthorized'))
  })
  app.addHook('onRoute', (route) => {
    const { handler } = route
    route.handler = function (request, reply) {
      const isHere = protection().position === 'around the handler'
      const result = isHere ? respond(reply) : undefined
      if (result !== undefined && protection().style === 'stops') return result
      return handler.call(this, request, reply)
    }
  })

  let inits = 0
  const routeHooks = () =>
    Object.fromEntries(HOOKS.map((name) => [name, hooksAt(`${name} of the route`)]))
  const route = { ...routeHooks(), websocketHandler: { init () { inits++ } } }
  app.get('/ws', route)
  // Like a database query, it takes longer than the response of a hook.
  app.get('/http', routeHooks(), (_request, reply) => {
    void turns().then(() => { if (!reply.sent) reply.send('private') })
  })
  return { ...await listen(app), route, inits: () => inits }
}

type Server = Awaited<ReturnType<typeof startApp>>

const statusIn = ({ message }: Error): number => Number(/\b[2-5]\d\d\b/.exec(message)?.[0])

/** Each resolves with the status of the rejection, or with `admitted`. */
const TRANSPORTS: Record<string, (t: Test, server: Server) => Promise<number | 'admitted'>> = {
  WebSocket: (t, { url }) => connect(t, url('/ws')).then(() => 'admitted', statusIn),
  async 'long polling' (_t, { http }) {
    const { status, headers } = await post(http('/ws'), 'open ')
    return headers['content-type'] === TYPE ? 'admitted' : status
  },
  async 'connect of the test kit' (_t, { app }) {
    await using client = await connectInTest(app, '/ws', { timeoutMs: 20_000 })
    return client.refused?.statusCode ?? 'admitted'
  },
  async drive (_t, { app, route }) {
    const driven = await drive(route, { app, timeoutMs: 20_000 }).catch(statusIn)
    if (typeof driven === 'number') return driven
    await driven[Symbol.asyncDispose]()
    return 'admitted'
  }
}

async function verdictOfGet ({ http }: Server): Promise<number | 'admitted'> {
  const response = await fetch(http('/http'), { redirect: 'manual' })
  return await response.text() === 'private' ? 'admitted' : response.status
}

void t.test('a protection gives the same verdict on a GET and a WebSocket route', async (t) => {
  let current: Protection
  const withEarlierHooks = await startApp(t, () => current, true)
  const withoutEarlierHooks = await startApp(t, () => current, false)
  const verdicts = new Set<unknown>()
  const protections = fc.record<Protection>({
    position: fc.constantFrom(...POSITIONS),
    response: fc.constantFrom(...Object.keys(RESPONSES)),
    style: fc.constantFrom('stops', 'resolves', 'calls done'),
    slowStep: fc.constantFrom('none', 'onSend', 'preSerialization', 'error handler')
  })
  const transports = fc.constantFrom(...Object.keys(TRANSPORTS))

  await fc.assert(fc.asyncProperty(protections, transports, async (protection, transport) => {
    current = protection
    const server =
      protection.position === 'before the plugin' ? withEarlierHooks : withoutEarlierHooks
    const initsBefore = server.inits()
    const get = await verdictOfGet(server)
    const verdict = await TRANSPORTS[transport]!(t, server)
    await turns()
    verdicts.add(get)
    assert.equal(get === 'admitted', protection.response === 'none')
    assert.equal(verdict, get)
    assert.equal(server.inits() - initsBefore, get === 'admitted' ? 1 : 0)
  }), runs(CAMPAIGN ? 3000 : 300))
  t.strictSame([...verdicts].sort(), [200, 204, 302, 401, 403, 'admitted'])
})
