import { once } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { createClient } from 'redis'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { startRedis } from '../../helpers/brokers.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { loadBuilt } from '../../helpers/built.ts'
import type { Client } from '../../helpers/client.ts'
import { gate, turns, until } from '../../helpers/until.ts'
import { answer, range, reading, startGateway, Store, type Gateway } from './device-gateway.ts'

const { redisEngine } = loadBuilt('fastify-websock/redis')

const skip = skipWithout('redis-server')
const REPLACED = { code: 1008, reason: 'replaced' }
/** Long enough that no timeout expires on a busy machine. */
const PATIENT_MS = 60_000

async function startNodes (t: Test) {
  const redis = await startRedis(t)
  const store = new Store()
  function startNode (): Promise<Gateway> {
    const engine = redisEngine(createClient({ url: `redis://127.0.0.1:${redis.port}` }))
    const websock = { engine, closeTimeoutMs: PATIENT_MS }
    return startGateway(t, { store, websock, commandTimeoutMs: PATIENT_MS })
  }
  return { redis, store, startNode, first: await startNode(), second: await startNode() }
}

const isOpen = ({ socket }: Client): boolean => socket.readyState === WebSocket.OPEN

void t.test('a command reaches a device on another node, until it leaves', { skip }, async (t) => {
  const { first, second } = await startNodes(t)
  const device = await first.connectDevice()
  await until(() => second.isOnline())
  const response = second.command('lock')
  t.equal(await answer(device), 'lock')
  t.strictSame(await response, { status: 200, body: { ok: true } })

  device.socket.terminate()
  await until(async () => !await second.isOnline())
  t.equal((await second.command('lock')).status, 409)
})

void t.test('a later connection wins on a node whose clock is behind', { skip }, async (t) => {
  const { first, second } = await startNodes(t)
  const inAnHour = Date.now() + 3_600_000
  const now = t.capture(Date, 'now', () => inAnHour)
  const previous = await first.connectDevice()
  now.restore()
  await until(() => second.isOnline())

  const device = await second.connectDevice()
  await until(() => !isOpen(previous) || !isOpen(device))
  t.equal(isOpen(device), true)
  t.strictSame(await previous.closed, REPLACED)
})

void t.test('exactly one of several racing connections survives', { skip }, async (t) => {
  const { first, second } = await startNodes(t)
  const nodes = [first, second]
  for (const round of range(20)) {
    const deviceId = `door-${round}`
    const racers = await Promise.all([...nodes, ...nodes].map((node) => {
      return node.connectDevice(deviceId)
    }))
    await until(() => racers.filter(isOpen).length <= 1)
    await until(() => nodes.every((node) => node.countConnections(deviceId) === 1))

    const losers = racers.filter((racer) => !isOpen(racer))
    const closes = await Promise.all(losers.map(({ closed }) => closed))
    t.strictSame(closes, [REPLACED, REPLACED, REPLACED])
    for (const node of nodes) {
      const response = node.command('lock', deviceId)
      await answer(racers.find(isOpen)!)
      t.equal((await response).status, 200)
    }
  }
})

void t.test('a tie between two nodes is settled when Redis is back', { skip }, async (t) => {
  const { redis, store, first, second } = await startNodes(t)
  await redis.kill()
  await until(() => !first.app.websock.ready() && !second.app.websock.ready())

  const time = Date.now()
  const now = t.capture(Date, 'now', () => time)
  const racers = [await first.connectDevice(), await second.connectDevice()]
  now.restore()
  for (const racer of racers) racer.send(reading(1))
  await until(() => store.readings.length === 2, 'readings are saved during the outage')

  await redis.start()
  t.strictSame(await Promise.race(racers.map(({ closed }) => closed)), REPLACED)
  await until(() => first.countConnections() === 1 && second.countConnections() === 1)
  const response = first.command('lock')
  await answer(racers.find(isOpen)!)
  t.equal((await response).status, 200)
})

void t.test('a rolling deploy saves every reading once, in order', { skip }, async (t) => {
  const { store, startNode, first, second } = await startNodes(t)
  let sent = 0

  for (const node of [first, second, await startNode()]) {
    const device = await node.connectDevice()
    const saved = gate()
    store.beforeSave = async () => {
      await saved.opened
      await nextTurn()
    }
    // These are in the mailbox when the shutdown begins, as the pong shows.
    range(100).forEach(() => device.send(reading(sent++)))
    device.socket.ping()
    await once(device.socket, 'pong')

    device.socket.pause()
    const closing = node.app.close()
    await turns()
    saved.open()
    await until(() => store.readings.length === sent)
    // These cross the gateway's close frame, which the paused device has not read yet.
    range(100).forEach(() => device.send(reading(sent++)))
    device.socket.resume()

    t.equal((await device.closed).code, 1012)
    await closing
    t.strictSame(store.readings, range(sent))
    t.strictSame(node.logs, [])
  }
})

void t.test('a device that reconnects early in a deploy loses no backlog', { skip }, async (t) => {
  const { store, first, second } = await startNodes(t)
  const device = await first.connectDevice()
  await until(() => second.isOnline())

  // The first save ends when the shutdown has begun, and the others when the device is back.
  const [saving, draining, reconnected] = [gate(), gate(), gate()]
  store.beforeSave = () => {
    saving.open()
    return store.readings.length === 0 ? draining.opened : reconnected.opened
  }
  // More than the mailbox holds, so that most of them are still unread.
  for (const index of range(5000)) device.send(reading(index))
  await saving.opened
  const closing = first.app.close()
  await turns()
  draining.open()

  await until(() => store.readings.length === 1)
  await second.connectDevice()
  // The close frame shows that the new connection has replaced the draining one.
  await until(() => !isOpen(device))
  reconnected.open()
  await closing
  t.strictSame(store.readings, range(5000))
})
