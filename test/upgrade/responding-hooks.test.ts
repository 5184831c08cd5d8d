import cookie from '@fastify/cookie'
import jwt from '@fastify/jwt'
import session from '@fastify/session'
import t from 'tap'
import { connect, refused } from '../helpers/client.ts'
import { connectRaw, handshake } from '../helpers/raw.ts'
import { echo, startServer } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'
import { lendToHandlers } from './lend-to-handlers.ts'

void t.test('a hook that sends an error without returning the reply rejects', async (t) => {
  const later = (...args: any[]): void => { void turns().then(() => args.at(-1)()) }
  let inits = 0
  const { app, url } = await startServer(t, async (app) => {
    await app.register(jwt, { secret: 'only for this test' })
    await app.register(cookie)
    await app.register(session, {
      secret: 'x'.repeat(32),
      cookie: { secure: false },
      store: { get: later, set: later, compareAndSet: later, destroy: later }
    })
    app.addHook('onRequest', async (request, reply) => {
      try {
        await request.jwtVerify()
      } catch (error) {
        reply.send(error)
      }
    })
    app.get('/', { websocketHandler: { ...echo, init () { inits++ } } })
  })
  t.equal((await refused(url('/'))).status, 401)
  t.equal(inits, 0)

  const headers = { authorization: `Bearer ${app.jwt.sign({ sub: 'ann' })}` }
  t.equal(await (await connect(t, url('/'), { headers })).ask('hello'), 'hello')
})

void t.test('a wrapper that awaits the handler finishes behind a slow onSend hook', async (t) => {
  let inUse = (): number => NaN
  const { url, logs } = await startServer(t, (app) => {
    inUse = lendToHandlers(app)
    app.get('/', { onSend: () => turns(), websocketHandler: echo })
  })
  t.equal(await (await connect(t, url('/'))).ask('hello'), 'hello')
  t.equal(inUse(), 0)
  t.strictSame(logs, [])
})

void t.test('that wrapper also finishes if the client leaves during the hook', async (t) => {
  let inUse = (): number => NaN
  const hook = gate()
  const { app, port } = await startServer(t, (app) => {
    inUse = lendToHandlers(app)
    app.get('/', { onSend: () => hook.opened, websocketHandler: echo })
  })
  const client = (await connectRaw(t, port)).write(handshake('/'))
  await until(() => inUse() === 1)
  client.socket.resetAndDestroy()
  await until(() => app.websock.stats().upgradesPending === 0)
  hook.open()
  await until(() => inUse() === 0)
  t.equal(app.websock.connections.size, 0)
})

void t.test('a wrapper recognizes the reply that the handler returns', async (t) => {
  const { url, logs } = await startServer(t, (app) => {
    app.addHook('onRoute', (route) => {
      const { handler } = route
      route.handler = function (request, reply) {
        const result = handler.call(this, request, reply)
        return result === reply ? reply : Promise.resolve(result).then((data) => ({ data }))
      }
    })
    app.get('/', { onSend: () => turns(), websocketHandler: echo })
  })
  t.equal(await (await connect(t, url('/'))).ask('hello'), 'hello')
  t.strictSame(logs, [])
})

void t.test('a hook may wrap reply.send with a function that returns nothing', async (t) => {
  const { url, logs } = await startServer(t, (app) => {
    app.addHook('onRequest', async (_request, reply) => {
      const { send } = reply
      reply.send = function (this: unknown, payload: unknown) { send.call(this, payload) } as never
    })
    app.get('/fast', { websocketHandler: echo })
    app.get('/slow', { onSend: () => turns(), websocketHandler: echo })
  })
  for (const path of ['/fast', '/slow']) {
    t.equal(await (await connect(t, url(path))).ask('hello'), 'hello', path)
  }
  t.strictSame(logs, [])
})

const FAILURES: Record<string, object> = {
  'a hook has thrown': { preHandler: async () => { throw new Error('no token') } },
  'the validation has failed': { schema: { querystring: { type: 'object', required: ['name'] } } },
  'an onSend hook has failed once': {
    async onSend (request: any) {
      await turns()
      if (request.isGuest !== true) throw new Error('no session store')
    }
  }
}

const ALREADY_REJECTED = { statusCode: 500, code: 'FST_WEBSOCK_ALREADY_REJECTED' }

for (const [name, options] of Object.entries(FAILURES)) {
  void t.test(`an error handler cannot admit a client after ${name}`, async (t) => {
    const { url } = await startServer(t, (app) => app.get('/', {
      ...options,
      errorHandler (_error, request, reply) {
        Object.assign(request, { isGuest: true })
        return request.routeOptions.handler.call(app, request, reply)
      },
      websocketHandler: echo
    }))
    t.hasStrict((await refused(url('/'))).json(), ALREADY_REJECTED)
  })
}

void t.test('a wrapper finishes if an async error handler calls the handler', async (t) => {
  let inUse = (): number => NaN
  const { url } = await startServer(t, (app) => {
    inUse = lendToHandlers(app)
    app.get('/', {
      schema: { querystring: { type: 'object', required: ['name'] } },
      attachValidation: true,
      async errorHandler (_error, request, reply) {
        await turns()
        delete request.validationError
        return await request.routeOptions.handler.call(app, request, reply)
      },
      websocketHandler: echo
    })
  })
  t.hasStrict((await refused(url('/'))).json(), ALREADY_REJECTED)
  await until(() => inUse() === 0)
})

void t.test('an error that is sent while the 101 is in its hooks rejects', async (t) => {
  const onError = gate()
  const { app, url } = await startServer(t, (app) => app.get('/', {
    async onSend (_request, reply) {
      if (reply.statusCode === 101) reply.send(new Error('deadline'))
    },
    onError: () => onError.opened,
    websocketHandler: echo
  }))
  await refused(url('/'))
  onError.open()
  t.equal(app.websock.connections.size, 0)
})

void t.test('an async error handler can await a reply that it has hijacked', async (t) => {
  const { url } = await startServer(t, (app) => app.get('/', {
    async errorHandler (_error, _request, reply) {
      await turns()
      await reply.hijack()
      reply.raw.writeHead(307, { location: '/elsewhere' }).end()
    },
    websocketHandler: echo
  }), { websock: { maxConnections: 1 } })
  await connect(t, url('/'))
  t.equal((await refused(url('/'))).status, 307)
})

const PASSING_ON: Record<string, (error: Error, request: unknown, reply: any) => unknown> = {
  throws: (error) => { throw error },
  returns: (error) => error,
  sends: (error, _request, reply) => { reply.send(error) },
  'sets a status and throws': (error, _request, reply) => {
    reply.code(422)
    throw error
  }
}

for (const [name, errorHandler] of Object.entries(PASSING_ON)) {
  void t.test(`no error handler admits a client after a child ${name} the error`, async (t) => {
    const { url } = await startServer(t, (app) => {
      app.setErrorHandler((_error, request, reply) =>
        request.routeOptions.handler.call(app, request, reply))
      app.get('/', {
        onRequest: async () => { throw new Error('no token') },
        errorHandler,
        websocketHandler: echo
      })
    })
    t.hasStrict((await refused(url('/'))).json(), ALREADY_REJECTED)
  })
}

void t.test('an error handler does not inherit the 101 if a limit is reached late', async (t) => {
  const hook = gate()
  const { app, url } = await startServer(t, (app) => {
    app.get('/fast', { websocketHandler: echo })
    app.get('/slow', {
      onSend: () => hook.opened,
      errorHandler: async () => ({ full: true }),
      websocketHandler: echo
    })
  }, { websock: { maxConnections: 1 } })
  const response = refused(url('/slow'))
  await until(() => app.websock.stats().upgradesPending === 1)
  await connect(t, url('/fast'))
  hook.open()
  const { status, body } = await response
  t.strictSame({ status, body }, { status: 200, body: '{"full":true}' })
})

void t.test('a hook that sends an error like that of a failed validation rejects', async (t) => {
  const error = Object.assign(new Error('no key'), { statusCode: 400, validationContext: 'params' })
  const { url } = await startServer(t, (app) => app.get('/', {
    async preHandler (_request, reply) { reply.send(error) },
    onSend: () => turns(),
    websocketHandler: echo
  }))
  t.equal((await refused(url('/'))).status, 400)
})

void t.test('a hook that calls done with an error, and then again, rejects', async (t) => {
  const { url } = await startServer(t, (app) => app.get('/', {
    preHandler (_request, _reply, done) {
      done(Object.assign(new Error('no token'), { statusCode: 401 }))
      done()
    },
    async errorHandler (error) {
      await turns()
      throw error
    },
    onSend: () => turns(),
    websocketHandler: echo
  }))
  t.equal((await refused(url('/'))).status, 401)
})

void t.test('an async wrapper of reply.send that rejects fails the upgrade', async (t) => {
  const { url } = await startServer(t, (app) => app.get('/', {
    async onRequest (_request, reply) {
      const { send } = reply
      reply.send = (async () => {
        reply.send = send
        throw new Error('the audit log is unavailable')
      }) as never
    },
    websocketHandler: echo
  }))
  t.equal((await refused(url('/'))).status, 500)
})
