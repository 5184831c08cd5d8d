import t from 'tap'
import { connect } from '../../src/client/index.ts'
import { defineWebsocketRoute, typed } from '../../src/index.ts'
import { drive, injectWebSocket } from '../../src/testing/index.ts'
import { HTTPS, startServer } from '../helpers/server.ts'

const greeting = (text: string) => defineWebsocketRoute({
  schema: { websocket: { send: typed<string>() } },
  websocketHandler: { init: (_args, ws) => ws.push(text) }
})
const ANOTHER_ROUTE = { code: 'FST_WEBSOCK_UNEXPECTED', message: /reached another route/ }

void t.test('drive rejects if its request misses the constraints of its route', async (t) => {
  const first = greeting('first')
  const second = { ...greeting('second'), constraints: { version: '2.0.0' } }
  const { app } = await startServer(t, (app) => app.get('/', first).get('/', second))
  await t.rejects(drive(second, { app }), ANOTHER_ROUTE)

  await using driven = await drive(second, { app, headers: { 'accept-version': '2.x' } })
  t.strictSame(driven.sent, ['second'])
})

void t.test('drive tells routes with the same handler apart by their constraints', async (t) => {
  const open = greeting('hello')
  const constrained = { ...open, constraints: { host: 'admin.example' } }
  const { app } = await startServer(t, (app) => app.get('/', open).get('/', constrained))
  await t.rejects(drive(constrained, { app }), ANOTHER_ROUTE)
})

void t.test('drive runs a route that the app has declared without its constraints', async (t) => {
  const route = { ...greeting('hello'), constraints: { host: 'admin.example' } }
  const { constraints, ...declared } = route
  const { app } = await startServer(t, (app) => app.get('/', declared))
  await using driven = await drive(route, { app })
  t.strictSame(driven.sent, ['hello'])
})

void t.test('drive rejects if its params spell the URL of a more specific route', async (t) => {
  const room = greeting('room')
  const { app } = await startServer(t, (app) =>
    app.get('/rooms/:room', room).get('/rooms/new', greeting('new')))
  await t.rejects(drive(room, { app, params: { room: 'new' } }), ANOTHER_ROUTE)
})

void t.test('the in-memory helpers work on an http2 app with allowHTTP1', async (t) => {
  const route = greeting('hello')
  const fastify = { http2: true, https: { ...HTTPS, allowHTTP1: true } } as object
  const { app } = await startServer(t, (app) => app.get('/', route), { fastify })

  await using driven = await drive(route, { app })
  t.strictSame(driven.sent, ['hello'])

  const message = await new Promise((resolve) => {
    const client = connect('/', { WebSocket: injectWebSocket(app), onMessage: resolve })
    t.teardown(() => client.close())
  })
  t.equal(message, 'hello')
})
