import { restartable } from '@fastify/restartable'
import t from 'tap'
import { PollingWebSocket } from '../../src/client/polling/index.ts'
import websock from '../../src/index.ts'
import { until } from '../helpers/until.ts'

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
