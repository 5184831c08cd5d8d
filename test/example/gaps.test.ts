// The examples with a `handleGap` keep their connections after an outage or a crash.
import t from 'tap'
import { loadBuilt } from '../helpers/built.ts'
import { connect } from '../helpers/client.ts'
import { buildPluginApp, createNetwork } from '../helpers/example/plugins.ts'
import { listen, type App } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

interface Example {
  readonly file: string
  readonly options?: object
  readonly path: string | ((app: App) => Promise<string>)
}

const EXAMPLES: Record<string, Example> = {
  'a game of Gossip': { file: 'gossip/gossip', options: { games: [] }, path: '/socket' },
  'the page of Gossip': { file: 'gossip/gossip', options: { games: [] }, path: '/ws/gossip' },
  'a user of the chat': { file: 'chat/chat', path: '/ws/chat/lobby?nick=ann' },
  'a device': {
    file: 'recipes/device-gateway',
    options: { isDeviceToken: async () => true },
    path: '/devices/door/socket'
  },
  'a player of the game room': { file: 'recipes/game-room', path: createGame }
}

for (const [name, { file, options = {}, path }] of Object.entries(EXAMPLES)) {
  void t.test(`${name} stays connected`, async (t) => {
    const network = createNetwork()
    const websock = { engine: network.createEngine() }
    const { app } = await buildPluginApp(t, file, { options, websock })
    app.get('/control', { websocketHandler: { init (_args, ws) { ws.subscribe('control') } } })
    const { url } = await listen(app)
    const address = url(typeof path === 'string' ? path : await path(app))
    const client = await connect(t, address, { headers: { authorization: 'Bearer token' } })
    const control = await connect(t, url('/control'))
    await until(() => app.websock.ready())

    await loadBuilt('fastify-websock/testing').simulateRemoteCrash(app)
    network.goDown()
    network.goUp()
    t.strictSame(await control.closed, { code: 1012, reason: 'messages missed' })
    for (const { ref } of app.websock.connections) ref.close(4000, 'still open')
    t.strictSame(await client.closed, { code: 4000, reason: 'still open' })
  })
}

void t.test('the page of Gossip is notified that it may have missed messages', async (t) => {
  const network = createNetwork()
  const websock = { engine: network.createEngine() }
  const { app } = await buildPluginApp(t, 'gossip/gossip', { options: { games: [] }, websock })
  const page = await connect(t, (await listen(app)).url('/ws/gossip'))
  await until(() => app.websock.ready())

  network.goDown()
  network.goUp()
  t.strictSame(await page.nextJson(), { event: 'gap' })
})

async function createGame (app: App): Promise<string> {
  const response = await app.inject().post('/games').body({ x: 'ann', o: 'bob' })
  return `/games/${response.json().id}?name=ann`
}
