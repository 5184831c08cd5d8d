import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { withPolling } from '../../src/client/polling/index.ts'
import websock from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { findFreePort } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { dial } from '../helpers/polling/server.ts'
import { startHaproxy } from '../helpers/proxy/haproxy.ts'
import { startNginx } from '../helpers/proxy/nginx.ts'
import { buildApp, echo, type App } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const skip = skipWithout('nginx')

// These tests mostly wait, for the discovery of nodes and for nginx's timeout.
t.jobs = 4

const PASS_UPGRADES = 'proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;'
const BAD_NETWORKS = {
  'strips Upgrade': 'proxy_buffering off;',
  'buffers and compresses whole responses':
    'proxy_buffering on; proxy_buffer_size 256k; proxy_buffers 4 256k; gzip on; gzip_types *;' +
    'proxy_ignore_headers X-Accel-Buffering;',
  // The timeout closes a WebSocket without a close frame. It also ends each quiet poll with a 504.
  'cuts the socket after the 101': `${PASS_UPGRADES} proxy_read_timeout 1s;`
}

async function startNode (t: Test, network: MemoryNetwork, port: number): Promise<App> {
  const { app } = buildApp(t)
  const engine = network.createEngine()
  await app.register(websock, { engine, longPolling: true, drain: { timeoutMs: 500 } })
  app.get('/', { websocketHandler: echo })
  app.get('/ready', async () => 'ok')
  await app.listen({ port, host: '127.0.0.1' })
  await app.websock.engineReady()
  return app
}

async function startCluster (t: Test, directives: string): Promise<{
  url: string, apps: App[], restart: (index: number) => Promise<void>
}> {
  const network = new MemoryNetwork()
  const ports = [await findFreePort(), await findFreePort()]
  const apps = await Promise.all(ports.map((port) => startNode(t, network, port)))
  const url = `ws://127.0.0.1:${await startNginx(t, ports, directives)}/`
  async function restart (index: number): Promise<void> {
    await apps[index]!.close()
    apps[index] = await startNode(t, network, ports[index]!)
  }
  return { url, apps, restart }
}

for (const [name, directives] of Object.entries(BAD_NETWORKS)) {
  void t.test(`falls back behind an nginx that ${name}`, { skip }, async (t) => {
    const { url, apps } = await startCluster(t, directives)
    const Socket = withPolling(WebSocket)
    const { client, messages, opened } = dial(t, url, Socket)
    await until(() => Socket.transport === 'polling')
    await opened()
    const sent = ['one', 'x'.repeat(300_000), 'three'].map((text) => ({ text }))
    for (const message of sent) client.send(message)
    await until(() => messages.length === sent.length)
    t.strictSame(messages, sent)
    t.ok(apps.some((app) => app.websock.stats().polling!.relayed > 0))
  })
}

const PROXIES: Readonly<Record<string, (t: Test, port: number) => Promise<string>>> = {
  async nginx (t, port) {
    const directives = 'proxy_set_header Connection "";'
    return `http://127.0.0.1:${await startNginx(t, [port], directives, 'keepalive 64;')}/`
  },
  haproxy: async (t, port) => (await startHaproxy(t, [port])).url
}

for (const [name, startProxy] of Object.entries(PROXIES)) {
  const title = `busy clients keep their connections on the reused sockets of ${name}`

  void t.test(title, { skip: skipWithout(name) }, async (t) => {
    const port = await findFreePort()
    const app = await startNode(t, new MemoryNetwork(), port)
    const url = await startProxy(t, port)
    const clients = Array.from({ length: 5 }, () => dial(t, url))
    await Promise.all(clients.map(async ({ client, messages }) => {
      for (let count = 1; count <= 10; count++) {
        client.send({ count })
        await until(() => messages.length === count)
      }
    }))
    t.strictSame(clients.flatMap(({ codes }) => codes), [])
    t.strictSame(Object.keys(app.websock.stats().polling!.responses), ['200'])
  })
}

void t.test('clients on a good network keep WebSockets through restarts', { skip }, async (t) => {
  const directives = `${PASS_UPGRADES} proxy_next_upstream error http_503;`
  const { url, apps, restart } = await startCluster(t, directives)
  const sockets = Array.from({ length: 20 }, () => withPolling(WebSocket))
  const clients = sockets.map((Socket) => dial(t, url, Socket))
  for (const index of [0, 1]) {
    await Promise.all(clients.map(({ opened }) => opened()))
    await restart(index)
    // A client that has not read its close frame yet still looks open.
    await until(() => apps.flatMap((app) => [...app.websock.connections]).length === clients.length)
  }
  await Promise.all(clients.map(({ opened }) => opened()))
  t.ok(clients.every(({ codes }) => codes.includes(1012)))
  t.strictSame(sockets.filter(({ transport }) => transport !== 'websocket'), [])
})
