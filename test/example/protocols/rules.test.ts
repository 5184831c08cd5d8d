import type { FastifyPluginAsync } from 'fastify'
import t from 'tap'
import { loadBuilt, loadExample } from '../../helpers/built.ts'
import { connect } from '../../helpers/client.ts'
import { buildApp, listen, type Teardown } from '../../helpers/server.ts'
import { turns, until } from '../../helpers/until.ts'

// Rules of each specification that the usual clients in protocols.long.test.ts never exercise.

/** Serves example/protocols/NAME.ts, and connects a client to it. */
async function open (t: Teardown, name: string, path: string, protocols: string[] = []) {
  const [plugin] = Object.values<FastifyPluginAsync>(loadExample(`protocols/${name}`))
  const { app } = buildApp(t)
  await app.register(loadBuilt('fastify-websock') as FastifyPluginAsync)
  await app.register(plugin!)
  const { port } = await listen(app)
  return { app, client: await connect(t, `ws://127.0.0.1:${port}${path}`, { protocols }) }
}

const openOcpp = (t: Teardown) => open(t, 'ocpp', '/ocpp/cp1', ['ocpp1.6'])

void t.test('OCPP: accepts null as an empty payload', async (t) => {
  const { client } = await openOcpp(t)
  const [type, id] = await client.askJson<unknown[]>([2, 'a', 'Heartbeat', null])
  t.strictSame([type, id], [3, 'a'])
})

void t.test('OCPP: answers a malformed call with an error, and stays connected', async (t) => {
  const { client } = await openOcpp(t)
  for (const [call, expected] of [
    [[2], [4, '-1', 'FormationViolation']],
    [[2, 7, 'Heartbeat', {}], [4, '-1', 'FormationViolation']],
    [[2, 'a'], [4, 'a', 'FormationViolation']],
    [[2, 'b', 'BootNotification', null], [4, 'b', 'FormationViolation']],
    [[2, 'c', 'Authorize', {}], [4, 'c', 'NotImplemented']]
  ]) {
    const response = await client.askJson<unknown[]>(call)
    t.strictSame(response.slice(0, 3), expected, JSON.stringify(call))
  }
})

void t.test('OCPP: sends the next call only after the previous one is answered', async (t) => {
  const { app, client } = await openOcpp(t)
  const responses = Promise.all(['ClearCache', 'Reset'].map((action) =>
    app.inject({ method: 'POST', url: `/stations/cp1/${action}`, payload: {} })))
  const [, firstId, firstAction] = await client.nextJson<unknown[]>()
  await turns()
  // A second call would arrive before this result.
  t.match(await client.askJson([2, 'beat', 'Heartbeat', {}]), [3, 'beat'])
  const [, secondId, secondAction] = await client.askJson<unknown[]>([3, firstId, { n: 1 }])
  client.send([3, secondId, { n: 2 }])
  t.strictSame([firstAction, secondAction], ['ClearCache', 'Reset'])
  t.strictSame((await responses).map((response) => response.json()), [[{ n: 1 }], [{ n: 2 }]])
})

void t.test('JSON-RPC: answers each kind of bad request with its error code', async (t) => {
  const { client } = await open(t, 'json-rpc', '/json-rpc')
  const valid = { jsonrpc: '2.0', id: 1, method: 'add', params: [1, 2] }
  t.strictSame(await client.askJson(valid), { jsonrpc: '2.0', id: 1, result: 3 })
  for (const [request, id, code] of [
    ['{', null, -32700],
    [[], null, -32600],
    [{ ...valid, jsonrpc: undefined }, 1, -32600],
    [{ ...valid, jsonrpc: '1.0' }, 1, -32600],
    [{ ...valid, id: { a: 1 } }, null, -32600],
    [{ ...valid, id: true }, null, -32600],
    [{ ...valid, params: 'text' }, 1, -32600],
    [{ ...valid, params: null }, 1, -32600],
    [{ ...valid, method: 'divide' }, 1, -32601],
    [{ ...valid, params: undefined }, 1, -32602],
    [{ ...valid, params: ['1', 2] }, 1, -32602],
    [{ ...valid, method: 'pay', params: {} }, 1, -32602]
  ]) {
    const response = await client.askJson<{ id: unknown, error: { code: number } }>(request)
    t.strictSame([response.id, response.error.code], [id, code], JSON.stringify(request))
  }
})

void t.test('JSON-RPC: a response queues behind a large one', async (t) => {
  const { app, client } = await open(t, 'json-rpc', '/json-rpc')
  const stats = () => app.websock.stats().routes['/json-rpc']!
  client.socket.pause()
  // The errors for these invalid requests add up to 8 MB.
  client.send(Array(100_000).fill(0))
  await until(() => stats().messagesSent === 1)
  client.send({ jsonrpc: '2.0', id: 1, method: 'add', params: [1, 2] })
  await until(() => stats().messagesReceived === 2)
  client.socket.resume()
  t.equal((await client.nextJson<unknown[]>()).length, 100_000)
  t.strictSame(await client.nextJson(), { jsonrpc: '2.0', id: 1, result: 3 })
})

void t.test('MQTT: closes the connection with 1011 when the broker reports an error', async (t) => {
  const { client } = await open(t, 'mqtt', '/mqtt', ['mqtt'])
  const reservedPacketType = Buffer.from([0, 0])
  client.send(reservedPacketType)
  t.equal((await client.closed).code, 1011)
})

void t.test('MQTT: closes the connection on a text frame', async (t) => {
  const { client } = await open(t, 'mqtt', '/mqtt', ['mqtt'])
  client.send('text')
  t.equal((await client.closed).code, 1003)
})
