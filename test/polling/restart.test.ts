import { restartable } from '@fastify/restartable'
import t from 'tap'
import { PollingWebSocket } from '../../src/client/polling/index.ts'
import websock from '../../src/index.ts'
import { gate, until } from '../helpers/until.ts'

void t.test('a restart closes polling connections with 1012, and restores `emit`', async (t) => {
  let version = 0
  const app = await restartable(async (createApp, options) => {
    const app = createApp(options)
    const name = `version ${++version}`
    await app.register(websock, { longPolling: true })
    app.get('/', {
      websocketHandler: {
        init: (_args, ws) => ws.push(name),
        handleDrain: (_info, _state, ws) => ws.push('goodbye')
      }
    })
    return app
  })
  t.teardown(() => app.close())
  const address = await app.listen({ port: 0, host: '127.0.0.1' })
  for (const end of [() => app.restart(), () => app.restart(), () => app.close()]) {
    const events: unknown[] = []
    const socket = new PollingWebSocket(address.replace('http', 'ws'))
    socket.onmessage = ({ data }) => { events.push(data) }
    socket.onclose = ({ code }) => { events.push(code) }
    const expected = [`version ${version}`, 'goodbye', 1012]
    await until(() => events.length > 0)
    await end()
    await until(() => typeof events.at(-1) === 'number')
    t.strictSame(events, expected)
  }
  t.equal(Object.hasOwn(app.server, 'emit'), false)
})

void t.test('a connection that opens during a failing restart keeps working', async (t) => {
  const failing = gate()
  let isStarting = false
  let version = 0
  const app = await restartable(async (createApp, options) => {
    const app = createApp(options)
    await app.register(websock, { longPolling: true })
    app.get('/', { websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) } })
    if (++version === 2) {
      app.addHook('onReady', async () => {
        isStarting = true
        await failing.opened
        throw new Error('no database')
      })
    }
    return app
  })
  t.teardown(() => app.close())
  const address = await app.listen({ port: 0, host: '127.0.0.1' })
  const restarted = app.restart()
  await until(() => isStarting)
  const received: unknown[] = []
  const socket = new PollingWebSocket(address.replace('http', 'ws'))
  socket.onmessage = ({ data }) => { received.push(data) }
  await new Promise((resolve) => { socket.onopen = resolve })
  failing.open()
  await t.rejects(restarted, /no database/)
  socket.send('hello')
  await until(() => received.length > 0)
  t.strictSame(received, ['hello'])
})
