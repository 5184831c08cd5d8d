import Fastify from 'fastify'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import websock from 'fastify-websock'
import t, { type Test } from 'tap'
import { login } from '../server/login.ts'
import { restRoutes } from '../server/rest.ts'
import { Store } from '../server/store/store.ts'
import type { UserId } from '../shared/users.ts'

async function setUp (t: Test) {
  const log: string[] = []
  const stream = { write: (entry: string) => log.push(entry) }
  const app = Fastify({ logger: { level: 'error', stream } })
  t.teardown(() => app.close())
  app.setValidatorCompiler(validatorCompiler)
  app.setSerializerCompiler(serializerCompiler)
  app.decorate('store', new Store())
  await app.register(websock)
  await app.register(login, { secret: 'a secret that only this test uses' })
  await app.register(restRoutes)

  const addCard = (user: UserId, title: string) => app.inject({
    method: 'POST',
    url: '/kanban/api/boards/launch/cards',
    headers: { authorization: `Bearer ${app.jwt.sign({ sub: user }, { expiresIn: '1h' })}` },
    body: { title }
  })
  return { app, store: app.store, log, addCard }
}

void t.test('an unexpected error is logged, and the client gets only its status', async (t) => {
  const { store, log, addCard } = await setUp(t)
  store.createCard = () => {
    throw Object.assign(new Error('db.internal is down'), { code: 'ECONNREFUSED' })
  }

  const response = await addCard('bob', 'Order business cards')

  t.equal(response.statusCode, 500)
  t.strictSame(response.json(), {
    statusCode: 500, error: 'Internal Server Error', message: 'Internal Server Error'
  })
  t.strictSame(log.map((entry) => JSON.parse(entry).err.message), ['db.internal is down'])
})

void t.test('a 4xx error has the body of Fastify, with its code and message', async (t) => {
  const { addCard } = await setUp(t)

  t.strictSame((await addCard('cy', 'Order business cards')).json(), {
    statusCode: 403,
    code: 'ROLE_TOO_LOW',
    error: 'Forbidden',
    message: 'Ask an admin for the editor role'
  })
  t.match((await addCard('bob', '')).json(), {
    statusCode: 400, code: 'FST_ERR_VALIDATION', error: 'Bad Request', message: /title/
  })
})

void t.test('only a valid token is refreshed', async (t) => {
  const { app } = await setUp(t)
  const refresh = (exp: number) => app.inject({
    method: 'POST',
    url: '/kanban/refresh',
    headers: { authorization: `Bearer ${app.jwt.sign({ sub: 'ann', exp })}` }
  })
  const now = Math.floor(Date.now() / 1000)
  const { sub, exp } = app.jwt.verify<{ sub: string, exp: number }>((await refresh(now + 60)).body)
  t.strictSame([sub, exp > now + 3600], ['ann', true])
  t.equal((await refresh(now - 60)).statusCode, 401)
})
