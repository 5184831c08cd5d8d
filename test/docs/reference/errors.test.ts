// Runs the exceptions to the manual's general statements about errors.
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { createCaller, createProcedure } from '../../../src/index.ts'
import { connect, refused } from '../../helpers/client.ts'
import { exchange, handshake } from '../../helpers/raw.ts'
import { echo, startServer, startUntyped } from '../../helpers/server.ts'
import { gate } from '../../helpers/until.ts'

const procedure = createProcedure()
const DEBUG = 20

interface Reply { error: { statusCode: number, code: string } }

function fail (): never {
  throw new Error('the original')
}

/** Starts a route whose error handler records the codes that it gets. */
async function startWithErrorHandler (t: Test, onRequest = async () => {}) {
  const handled: string[] = []
  const server = await startServer(t, (app) => app.get('/', {
    onRequest,
    errorHandler (error) {
      handled.push(error.code)
      throw error
    },
    websocketHandler: echo
  }))
  return { ...server, handled }
}

void t.test('an upgrade after drain() is rejected through the error handler', async (t) => {
  const { app, url, handled } = await startWithErrorHandler(t)
  await app.websock.drain()
  t.equal((await refused(url('/'))).status, 503)
  t.strictSame(handled, ['FST_WEBSOCK_DRAINING'])
})

void t.test('an upgrade during app.close() is rejected without the error handler', async (t) => {
  const arrived = gate()
  const { app, url, handled } = await startWithErrorHandler(t, () => {
    arrived.open()
    return new Promise(() => {})
  })
  const refusal = refused(url('/'))
  await arrived.opened
  await app.close()
  t.equal((await refusal).json().code, 'FST_WEBSOCK_DRAINING')
  t.strictSame(handled, [])
})

void t.test('an upgrade with too many headers is rejected without the error handler', async (t) => {
  const { app, port, handled } = await startWithErrorHandler(t)
  // The handshake has exactly as many. Newer versions of Node reject a request with more.
  app.server.maxHeadersCount = 5
  const { status, body } = await exchange(t, port, handshake('/'))
  t.strictSame([status, JSON.parse(body).code], [431, 'FST_WEBSOCK_TOO_MANY_HEADERS'])
  t.strictSame(handled, [])
})

void t.test('a guard that throws before a call fails only that call', async (t) => {
  const { url } = await startUntyped(t, {
    schema: { websocket: {} },
    websocketHandler: { guard: fail, procedures: { read: procedure.query({ handler: () => 1 }) } }
  })
  const client = await connect(t, url('/'))
  for (const ref of [1, 2]) {
    t.equal((await client.askJson<Reply>({ $call: 'read', ref })).error.statusCode, 500)
  }
})

void t.test('mapError does not get invalid input or a result that cannot be sent', async (t) => {
  const { url } = await startUntyped(t, {
    schema: { websocket: {} },
    websocketHandler: {
      mapError: () => ({ statusCode: 418 }),
      procedures: {
        fail: procedure.query({ handler: fail }),
        check: procedure.query({ input: Type.Object({ id: Type.String() }), handler: () => 1 }),
        count: procedure.query({ handler: () => 1n })
      }
    }
  })
  const client = await connect(t, url('/'))
  for (const [path, statusCode] of Object.entries({ fail: 418, check: 400, count: 500 })) {
    const { error } = await client.askJson<Reply>({ $call: path, input: {}, ref: path })
    t.equal(error.statusCode, statusCode, path)
  }
})

void t.test('an error that mapError turns into a 4xx is logged only at debug', async (t) => {
  const { url, logs } = await startUntyped(t, {
    schema: { websocket: {} },
    websocketHandler: {
      mapError: () => ({ statusCode: 404 }),
      procedures: { fail: procedure.query({ handler: fail }) }
    }
  }, { level: 'debug' })
  const client = await connect(t, url('/'))
  await client.ask({ $call: 'fail', ref: 1 })
  const entries = logs.filter(({ err }) => err?.message === 'the original')
  t.strictSame(entries.map(({ level }) => level), [DEBUG])
})

void t.test('calling a join through a caller throws a TypeError', async (t) => {
  const { app } = await startServer(t, () => {})
  const caller = createCaller({ watch: procedure.join({ handler: () => {} }) }, { server: app })
  t.throws(() => (caller as any).watch(), TypeError)
})
