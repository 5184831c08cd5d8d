// `init` asks the client for its credentials, and the connection closes before it has answered.
import t from 'tap'
import { createProcedure } from '../../../src/index.ts'
import { connect, type Client } from '../../helpers/client.ts'
import { startUntyped, type App } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const CLOSES = [
  ['the client closes', 'drop', (client: Client) => client.close()],
  ['the client drops', 'drop', (client: Client) => client.socket.terminate()],
  ['the app shuts down', 'drop', (_client: Client, app: App) => app.websock.drain()],
  ['the app shuts down', 'finish', (_client: Client, app: App) => app.websock.drain()]
] as const

for (const [cause, shutdownMessages, close] of CLOSES) {
  void t.test(`no callback runs when ${cause}, with '${shutdownMessages}'`, async (t) => {
    const called: string[] = []
    const record = (name: string) => () => { called.push(name) }
    const { app, logs, url } = await startUntyped(t, {
      schema: { websocket: { send: { type: 'object' }, receive: { type: 'object' } } },
      websocketOptions: { shutdownMessages },
      websocketHandler: {
        init: async (_args, ws) => ws.ok({ user: await ws.ask({}, { timeoutMs: 600_000 }) }),
        procedures: { save: createProcedure().mutation({ handler: record('save') }) },
        handleIn: record('handleIn'),
        handleDrain: record('handleDrain'),
        terminate: record('terminate')
      }
    }, { level: 'info' })
    const client = await connect(t, url('/'))
    client.send({ $call: 'save', ref: '1' })
    client.send({})
    await until(() => app.websock.stats().routes['/']?.messagesReceived === 2)
    await close(client, app)
    await until(() => logs.some(({ msg }) => msg === 'websocket closed'))

    t.strictSame(called, [])
    const entry = logs.find(({ msg }) => msg === 'websocket closed')
    t.equal(entry?.['messagesUnhandled'], 2)
    t.equal(await app.websock.ref(String(entry?.websocket)).replace(), false)
  })
}
