import t, { type Test } from 'tap'
import { defineWebsocketRoute } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { exchange, handshake } from '../helpers/raw.ts'
import { startServer } from '../helpers/server.ts'

const rows = { type: 'integer', minimum: 1, maximum: 100 }
const properties = {
  nick: { type: 'string', maxLength: 8 },
  step: { type: 'number', multipleOf: 0.5 },
  depth: { anyOf: [{ const: 'Infinity' }, rows] },
  rows,
  pages: { type: 'array', items: rows },
  since: { type: 'number', minimum: 0 },
  name: { type: 'string', maxLength: 8 }
}

function start (t: Test) {
  return startServer(t, (app) => {
    app.get('/:rows', {
      schema: {
        params: { type: 'object', properties: { rows } },
        querystring: { type: 'object', properties }
      },
      websocketHandler: { init: ({ query }, ws) => ws.push(Object.values(query as object).join()) }
    })
  })
}

const REJECTED = {
  '/1?rows=1e999': 'querystring/rows must be <= 100',
  '/1?rows=-Infinity': 'querystring/rows must be >= 1',
  '/1?pages=1&pages=1e999': 'querystring/pages/1 must be <= 100',
  '/1?since=-1e999': 'querystring/since must be >= 0',
  '/1?name=Infinity&rows=1e999': 'querystring/rows must be <= 100',
  '/1?nick=Infinity&rows=1e999': 'querystring/rows must be <= 100',
  '/1?step=1e999&rows=1e999': 'querystring/step must be multiple of 0.5',
  '/1e999': 'params/rows must be <= 100'
}

void t.test('a limit in the URL also holds for a number that would be infinite', async (t) => {
  const { port } = await start(t)
  for (const [path, message] of Object.entries(REJECTED)) {
    const { status, body } = await exchange(t, port, handshake(path))
    t.strictSame([status, JSON.parse(body).message], [400, message], path)
  }
})

void t.test('such a value arrives unchanged if it violates no limit', async (t) => {
  const { url } = await start(t)
  const client = await connect(t, url('/1?since=Infinity&name=1e999&rows=5&depth=Infinity'))
  t.equal(await client.next(), 'Infinity,1e999,5,Infinity')
})

void t.test('a limit holds in a nested query too', async (t) => {
  const { port } = await startServer(t, (app) => {
    const page = { type: 'object', properties: { rows } }
    app.get('/', {
      schema: { querystring: { type: 'object', properties: { page } } },
      // Like a query parser that understands `page[rows]`.
      async onRequest (request) { Object.assign(request, { query: { page: request.query } }) },
      websocketHandler: {}
    })
  })
  const { status, body } = await exchange(t, port, handshake('/?rows=1e999'))
  t.strictSame([status, JSON.parse(body).message], [400, 'querystring/page/rows must be <= 100'])
})

void t.test('a limit holds in a header, also after a hook has added one', async (t) => {
  const { url, port } = await startServer(t, (app) => {
    const route = defineWebsocketRoute({
      schema: { headers: { type: 'object', properties: { 'X-Rows': rows } } },
      websocketHandler: { init: ({ headers }, ws) => ws.push(String(headers['x-name'])) }
    })
    app.get('/', route)
    app.register(async (child) => {
      child.addHook('onRequest', async (request) => { request.headers = { 'x-user': 'ada' } })
      child.get('/hooked', route)
    })
  })
  for (const path of ['/', '/hooked']) {
    for (const [value, limit] of [['1e999', '<= 100'], ['-Infinity', '>= 1']] as const) {
      const { status, body } = await exchange(t, port, handshake(path, { 'x-rows': value }))
      t.strictSame([status, JSON.parse(body).message], [400, `headers/x-rows must be ${limit}`])
    }
    const client = await connect(t, url(path), { headers: { 'x-rows': '5', 'x-name': '1e999' } })
    t.equal(await client.next(), '1e999', 'another header arrives unchanged')
  }
})
