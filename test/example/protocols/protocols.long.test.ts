import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type { FastifyPluginAsync } from 'fastify'
import t from 'tap'
import { WebSocket } from 'ws'
import { loadBuilt, loadExample } from '../../helpers/built.ts'
import { runNpm } from '../../helpers/npm.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { buildApp, listen, type App, type Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const require = createRequire(import.meta.url)

// The clients have a package.json of their own: ocpp-rpc needs an ajv with a known weakness.
const clients = join(import.meta.dirname, 'clients')
if (!existsSync(join(clients, 'node_modules'))) {
  runNpm(clients, 'ci', '--no-audit', '--no-fund', '--ignore-scripts')
}
const load = (name: string): any => require(join(clients, 'node_modules', name))

/** Serves example/protocols/NAME.ts. `eachTime`: at first, after a cut, and on another server. */
async function start (t: Teardown, name: string) {
  const [plugin] = Object.values<FastifyPluginAsync>(loadExample(`protocols/${name}`))
  const open = async (): Promise<{ app: App, port: number }> => {
    const { app } = buildApp(t)
    await app.register(loadBuilt('fastify-websock') as FastifyPluginAsync)
    if (plugin !== undefined) await app.register(plugin)
    return listen(app)
  }
  let { app, port } = await open()
  const proxy = await startProxy(t, port)
  return {
    url: `ws://127.0.0.1:${proxy.port}`,
    async eachTime (run: (app: App) => Promise<void>): Promise<void> {
      await run(app)
      proxy.cut()
      await run(app)
      await app.close();
      ({ app, port } = await open())
      proxy.targetPort = port
      await run(app)
    }
  }
}

void t.test('OCPP 1.6: calls work in both directions', async (t) => {
  const { url, eachTime } = await start(t, 'ocpp')
  const { RPCClient } = load('ocpp-rpc')
  const station = new RPCClient({
    endpoint: `${url}/ocpp`,
    identity: 'cp 1',
    protocols: ['ocpp1.6'],
    strictMode: true,
    backoff: { initialDelay: 1, maxDelay: 50 }
  })
  t.teardown(() => station.close({ force: true }))
  station.handle('Reset', () => ({ status: 'Accepted' }))
  await station.connect()
  const boot = { chargePointVendor: 'V', chargePointModel: 'M' }
  await eachTime(async (app) => {
    // What the client was about to send when the connection was cut fails.
    await until(() => station.call('Heartbeat', {}).then(() => true, () => false))
    t.match(await station.call('BootNotification', boot), { status: 'Accepted', interval: 300 })
    const refused = station.call('Authorize', { idTag: 'x' }).catch((error: unknown) => error)
    t.equal((await refused).rpcErrorCode, 'NotImplemented')
    const url = '/stations/cp%201/Reset'
    const { body } = await app.inject({ method: 'POST', url, payload: { type: 'Soft' } })
    t.strictSame(JSON.parse(body), [{ status: 'Accepted' }])
  })
})

void t.test('MQTT: a message published while a client was offline reaches it', async (t) => {
  const { url, eachTime } = await start(t, 'mqtt')
  const open = async (clientId: string): Promise<any> => {
    const options = { clientId, clean: false, reconnectPeriod: 1 }
    const client = await load('mqtt').connectAsync(`${url}/mqtt`, options)
    t.teardown(() => client.endAsync(true))
    return client
  }
  const [lamp, phone] = [await open('lamp'), await open('phone')]
  const received: string[] = []
  lamp.on('message', (_topic: string, payload: Buffer) => { received.push(String(payload)) })
  await lamp.subscribeAsync('lamp/#', { qos: 1 })
  let sent = 0
  await eachTime(async () => {
    const text = `${sent++} `.padEnd(500_000, '.')
    // Retained: after a restart the lamp may subscribe later.
    await phone.publishAsync('lamp/1', text, { qos: 1, retain: true })
    await until(() => received.includes(text))
  })
})

void t.test('JSON-RPC 2.0: a method of the server calls one of the client', async (t) => {
  const { url, eachTime } = await start(t, 'json-rpc')
  const { JSONRPCClient, JSONRPCServer, JSONRPCServerAndClient } = load('json-rpc-2.0')
  await eachTime(async () => {
    const socket = new WebSocket(`${url}/json-rpc`)
    const send = async (message: unknown): Promise<void> => socket.send(JSON.stringify(message))
    const rpc = new JSONRPCServerAndClient(new JSONRPCServer(), new JSONRPCClient(send))
    socket.on('message', (data) => { rpc.receiveAndSend(JSON.parse(String(data))) })
    rpc.addMethod('confirm', ({ amount }: { amount: number }) => amount < 100)
    await new Promise((resolve) => { socket.on('open', resolve) })
    const answers = [['pay', { amount: 5 }], ['pay', { amount: 500 }], ['add', [1, 2]]]
      .map(([method, params]) => rpc.request(method, params))
    t.strictSame(await Promise.all(answers), ['5 paid', 'not paid', 3])
    await t.rejects(rpc.request('divide', [1, 0]), { code: -32601 })
    const batch = [
      { jsonrpc: '2.0', id: 'a', method: 'add', params: [1, 1] },
      { jsonrpc: '2.0', method: 'add', params: [1, 1] },
      { jsonrpc: '2.0', id: 'b', method: 'add', params: [2, 2] }
    ]
    const results = await rpc.client.requestAdvanced(batch)
    t.strictSame(results.map(({ result }: { result: number }) => result), [2, 4])
    socket.close()
  })
})
