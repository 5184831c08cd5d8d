import t from 'tap'
import { ReplyError as ClientReplyError } from '../../../src/client/index.ts'
import { createCaller, ReplyError, typed } from '../../../src/index.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { startServer, type Teardown } from '../../helpers/server.ts'

const missing = new Error('no row in table cards')
const procedures = {
  find: procedure.query({
    errors: { GONE: { type: 'object', properties: { id: { type: 'number' } } } },
    input: { type: 'object', required: ['id'] },
    handler () { throw missing }
  }),
  read: procedure.stream({
    async * handler () {
      yield 1
      throw missing
    }
  }),
  taken: procedure.mutation({
    errors: { TAKEN: typed() },
    handler (_input, { error }) { throw error('TAKEN', 7, { statusCode: 409 }) }
  })
}

async function startCaller (t: Teardown, mapError: unknown) {
  const { app, logs } = await startServer(t, () => {})
  const create = (): any => createCaller(procedures, { server: app, mapError } as never)
  return { create, logs }
}

const failureOf = (call: Promise<unknown>): Promise<any> => call.catch((error: unknown) => error)
const notFound = () =>
  Object.assign(new Error('No such card'), { statusCode: 404, code: 'NO_CARD' })

void t.test('a replaced error rejects as for a client, with its cause', async (t) => {
  const caller = (await startCaller(t, notFound)).create()
  const stream = caller.read()
  await stream.next()
  const failures = { find: caller.find({ id: 1 }), read: stream.next() }
  const errors = await Promise.all(Object.values(failures).map(failureOf))
  for (const [index, path] of Object.keys(failures).entries()) {
    const error = errors[index]
    t.ok(error instanceof ReplyError && error instanceof ClientReplyError)
    t.strictSame([error.statusCode, error.code, error.message], [404, 'NO_CARD', 'No such card'])
    t.equal(error.procedure, path)
    t.equal(error.cause, missing)
    t.notOk(Object.keys(error).includes('cause'), 'serializing it does not reveal the original')
  }
})

void t.test('only the data of a declared code is kept, and stripped', async (t) => {
  const data = { id: 1, table: 'cards' }
  for (const [code, expected] of [['GONE', { id: 1 }], ['OTHER', undefined]]) {
    const caller = (await startCaller(t, () => ({ statusCode: 410, code, data }))).create()
    t.strictSame((await failureOf(caller.find({ id: 1 }))).data, expected)
  }
})

void t.test('an error that is mapped to a 5xx shows only its status', async (t) => {
  const unavailable = () => Object.assign(new Error('db at 10.0.0.1'), { statusCode: 503 })
  const error = await failureOf((await startCaller(t, unavailable)).create().find({ id: 1 }))
  t.strictSame([error.statusCode, error.message], [503, 'Service Unavailable'])
  t.equal(error.cause, missing)
})

void t.test('an error that is not replaced is rethrown unchanged', async (t) => {
  for (const mapError of [undefined, () => {}, (error: unknown) => error]) {
    const caller = (await startCaller(t, mapError)).create()
    t.equal(await failureOf(caller.find({ id: 1 })), missing)
  }
})

void t.test('invalid input, declared errors and aborts bypass it', async (t) => {
  const caller = (await startCaller(t, notFound)).create()
  t.has(await failureOf(caller.find({})), { statusCode: 400, issues: [{ path: ['id'] }] })
  t.has(await failureOf(caller.taken()), { statusCode: 409, data: 7 })
  const reason = new Error('gone')
  t.equal(await failureOf(caller.find({ id: 1 }, { signal: AbortSignal.abort(reason) })), reason)
})

void t.test('a bug in it is a 500, and neither error is lost', async (t) => {
  const { create, logs } = await startCaller(t, () => { throw new Error('bug') })
  const error = await failureOf(create().find({ id: 1 }))
  t.equal(error.statusCode, 500)
  t.equal(error.cause, missing)
  t.has(logs, [{ callback: 'mapError', procedure: 'find', err: { message: 'bug' } }])
})

void t.test('it must be a function', async (t) => {
  t.throws((await startCaller(t, {})).create, { code: 'FST_WEBSOCK_INVALID_CALLER' })
})
