import t from 'tap'
import { typed } from '../../src/index.ts'
import { connect, drive } from '../../src/testing/index.ts'
import { startServer } from '../helpers/server.ts'

function defineRoute (id: object = { type: 'string' }): any {
  return {
    schema: { params: { type: 'object', properties: { id } }, websocket: { send: typed() } },
    websocketHandler: {
      init: ({ params, request }: any, ws: any) => ws.push({ params, url: request.url })
    }
  }
}

const CASES = [
  { pattern: '/devices/:id?', url: '/devices', seen: {} },
  { pattern: '/devices/:id?', url: '/devices', id: { type: 'integer' }, seen: {} },
  { pattern: '/devices/:id?', url: '/devices', id: { default: 'lobby' }, seen: { id: 'lobby' } },
  { pattern: '/devices/:id?/', url: '/devices/', seen: {} },
  { pattern: '/:id?', url: '/', seen: {} },
  { pattern: '/:site/:id?', url: '/a', params: { site: 'a' }, seen: { site: 'a' } },
  { pattern: '/devices/:id?', url: '/devices/7', params: { id: '7' }, seen: { id: '7' } },
  { pattern: '/devices/:id?', url: '/devices/', params: { id: '' }, seen: { id: '' } },
  { pattern: '/:name.:id?', url: '/a.', params: { name: 'a' }, seen: { name: 'a', id: '' } }
]

for (const { pattern, url, id, params = {}, seen } of CASES) {
  const title = `drive gives ${pattern} the params of a client of ${url}: ${JSON.stringify(seen)}`
  void t.test(title, async (t) => {
    const route = defineRoute(id)
    const { app } = await startServer(t, (app) => app.get(pattern, route))
    await using client = await connect(app, url, { timeoutMs: 20_000 })
    t.strictSame(await client.next(), { params: seen, url })
    await using driven = await drive(route, { app, params, timeoutMs: 20_000 })
    t.strictSame(driven.sent, [{ params: seen, url }])
  })
}
