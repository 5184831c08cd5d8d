import t from 'tap'
import { createProcedure } from '../../src/index.ts'
import { connect } from '../../src/testing/index.ts'
import { startServer } from '../helpers/server.ts'

const ping = createProcedure().query({ handler: () => 'pong' })
const circular: Record<string, unknown> = { ping }
circular['self'] = circular

const MISTAKES: ReadonlyArray<readonly [procedures: unknown, problem: string]> = [
  [ping, 'procedures` must be an object that names its procedures'],
  [{ users: { then: ping } }, 'procedures.users.then` must be renamed'],
  [{ 'users.ping': ping }, 'procedures.users.ping` must be renamed'],
  [{ '': ping }, 'procedures.` must be renamed'],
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

void t.test('a property named `procedures` without a procedure is ignored', async (t) => {
  const received: unknown[] = []
  const websocketHandler = {
    procedures: { 'math.add': () => 1, then: 2 },
    handleIn ({ data }: { data: unknown }) { received.push(data) }
  }
  const { app } = await startServer(t, (app) => app.get('/', { websocketHandler }))
  const client = await connect(app, '/', { timeoutMs: 20_000 })
  client.send({ $call: 'math.add', ref: '1' })
  await client.close()
  t.strictSame([received, client.received], [['{"$call":"math.add","ref":"1"}'], []])
})
