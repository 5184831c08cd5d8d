import t from 'tap'
import { createProcedure } from '../../src/index.ts'
import { ask } from '../helpers/client.ts'
import { startServer } from '../helpers/server.ts'

const ping = createProcedure().query({ handler: () => 'pong' })
const circular: Record<string, unknown> = { ping }
circular['self'] = circular

const MISTAKES: ReadonlyArray<readonly [procedures: unknown, problem: string]> = [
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
  for (const [procedures, problem] of MISTAKES) {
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
