import t from 'tap'
import { createProcedure, typed } from '../../src/index.ts'
import { ask } from '../helpers/client.ts'
import { startServer } from '../helpers/server.ts'

type Method = 'query' | 'mutation' | 'stream' | 'join' | 'use' | 'errors'

const procedure = createProcedure() as Record<Method, (argument: any) => unknown>
const handler = (): void => {}

const MISTAKES: ReadonlyArray<readonly [Method, argument: unknown, problem: string]> = [
  ['query', handler, 'the argument must be an object'],
  ['query', {}, '`handler` must be a function, got undefined'],
  ['query', { handler, ouput: typed() }, 'unknown option `ouput`. Known are: input,'],
  ['query', { handler, concurrent: false }, 'unknown option `concurrent`'],
  ['stream', { handler, output: typed() }, 'unknown option `output`'],
  ['mutation', { handler, input: null }, '`input` must be a schema, got null'],
  ['mutation', { handler, concurrent: 'yes' }, '`concurrent` must be'],
  ['stream', { handler, reloadAfterCrash: true }, 'unknown option `reloadAfterCrash`'],
  ['join', { handler, reloadAfterCrash: 'yes' }, '`reloadAfterCrash` must be'],
  ['join', { handler, errors: { FULL: undefined } }, '`errors` must be an object with a schema'],
  ['stream', { handler, stallTimeoutMs: 0 }, '`stallTimeoutMs` must be a number from 1'],
  ['stream', { handler, stallTimeoutMs: '5' }, '`stallTimeoutMs` must be a number from 1'],
  ['use', undefined, 'the middleware must be a function'],
  ['errors', ['FULL'], 'the argument must be an object with a schema']
]

void t.test('rejects an invalid definition, and says what is wrong', async (t) => {
  for (const [method, argument, problem] of MISTAKES) {
    t.throws(() => procedure[method](argument), {
      code: 'FST_WEBSOCK_INVALID_PROCEDURE',
      message: `procedure.${method}(): ${problem}`
    }, problem)
  }
})

void t.test('accepts undefined options, and a stream that never stalls', async (t) => {
  t.doesNotThrow(() => procedure.join({ handler, input: undefined, concurrent: undefined }))
  t.doesNotThrow(() => procedure.stream({ handler, stallTimeoutMs: Infinity }))
})

const ping = createProcedure().query({ handler: () => 'pong' })
const circular: Record<string, unknown> = { ping }
circular['self'] = circular

const MOUNTING_MISTAKES: ReadonlyArray<readonly [procedures: unknown, problem: string]> = [
  [ping, 'procedures` must be an object that names its procedures'],
  [{ users: { then: ping } }, 'procedures.users.then` must be renamed'],
  [{ 'users.ping': ping }, 'procedures.users.ping` must be renamed'],
  [{ '': ping }, 'procedures.` must be renamed'],
  [() => 1, 'procedures` must be a procedure, or a plain object'],
  [{ add: () => 1 }, 'procedures.add` must be a procedure, or a plain object'],
  [{ ping, helper: () => 1 }, 'procedures.helper` must be a procedure, or a plain object'],
  [{ ping, users: undefined }, 'procedures.users` must be a procedure, or a plain object'],
  [{ ping, list: [ping] }, 'procedures.list` must be a procedure, or a plain object'],
  [circular, 'procedures.self` must be a procedure, or a plain object']
]

void t.test('an invalid member of `procedures` stops the start, and is named', async (t) => {
  for (const [procedures, problem] of MOUNTING_MISTAKES) {
    const route = { websocketHandler: { procedures } } as never
    await t.rejects(startServer(t, (app) => app.get('/', route)), {
      code: 'FST_WEBSOCK_INVALID_HANDLER',
      message: problem
    }, problem)
  }
})

void t.test('a `procedures` getter that throws stops the start', async (t) => {
  const websocketHandler = { get procedures (): never { throw new Error('not yet') } }
  await t.rejects(startServer(t, (app) => app.get('/', { websocketHandler })), {
    message: 'not yet'
  })
})

void t.test('a route whose `procedures` is empty answers a call with 400', async (t) => {
  const { url } = await startServer(t, (app) => app.get('/', {
    websocketHandler: { procedures: {}, handleIn: (message, _state, ws) => ws.push(message) }
  }))
  const reply = await ask(t, url('/'), '{"$call":"add","ref":1}')
  t.match(JSON.parse(String(reply)), { $reply: 1, error: { statusCode: 400 } })
  t.equal(await ask(t, url('/'), 'no call'), 'no call')
})
