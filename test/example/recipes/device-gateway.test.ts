import { once } from 'node:events'
import t from 'tap'
import { WebSocket } from 'ws'
import { refused } from '../../helpers/client.ts'
import { expireTimers } from '../../helpers/expire-timers.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { runCode } from '../../helpers/manual/run-block.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { gate, until } from '../../helpers/until.ts'
import { answer, range, reading, startGateway } from './device-gateway.ts'

function chunk (offset: number, bytes: Uint8Array | number[]): Buffer {
  const header = Buffer.alloc(4)
  header.writeUInt32BE(offset)
  return Buffer.concat([header, Buffer.from(bytes)])
}

test('devices and operators need their own tokens', async (t) => {
  const { app, url } = await startGateway(t)
  for (const headers of [{}, { authorization: 'Bearer token-of-window' }]) {
    t.equal((await refused(url('/devices/door/socket'), { headers })).status, 401)
    t.equal((await app.inject().get('/devices/window').headers(headers)).statusCode, 401)
    const command = app.inject().post('/devices/window/commands').body({ name: 'unlock' })
    t.equal((await command.headers(headers)).statusCode, 401)
  }
})

test('saves readings and binary chunks from one connection', async (t) => {
  const { connectDevice, store, logs } = await startGateway(t)
  const device = await connectDevice()
  device.send(reading(1))
  device.send(chunk(70_000, [1, 2, 3]))
  device.send(reading(2))
  await until(() => store.readings.length === 2)
  t.strictSame(store.readings, [1, 2])
  t.strictSame(store.chunks, [{ deviceId: 'door', offset: 70_000, bytes: [1, 2, 3] }])
  t.strictSame(logs, [])
})

test('rejects invalid frames of both kinds, and saves the readings behind them', async (t) => {
  const { connectDevice, store } = await startGateway(t)
  const device = await connectDevice()
  const undecodable = /cannot be decoded/
  const frames: Array<[unknown, RegExp]> = [
    [{ ...reading(1), celsius: 'hot' }, /celsius/],
    [{ ...reading(1), deviceId: 'window' }, /additional properties/],
    [reading(1e300), /measuredAt/],
    [{ event: 'unknown' }, /does not match/],
    ['null', /does not match/],
    ['{', undecodable],
    ['{"event":"reading","measuredAt":1,"celsius":1,"__proto__":{}}', undecodable],
    [{ ...reading(1), constructor: { prototype: {} } }, undecodable],
    [{ event: 'chunk', offset: 0, size: 1, bytes: 'text' }, undecodable],
    [Buffer.alloc(3), undecodable],
    [chunk(0, []), /size/],
    [chunk(0, Buffer.alloc(16_385)), /size/],
    [chunk(2 ** 32 - 1, [1]), /offset/]
  ]
  for (const [frame] of frames) device.send(frame)
  device.send(reading(2))

  for (const [, reason] of frames) t.match(await device.nextJson(), { event: 'rejected', reason })
  await until(() => store.readings.length > 0)
  t.strictSame([store.readings, store.chunks], [[2], []])
})

test('a failed save is logged, and the messages behind it are saved', async (t) => {
  const { connectDevice, store, logs, isOnline } = await startGateway(t)
  const device = await connectDevice()
  let saves = 0
  store.beforeSave = async () => {
    if (++saves <= 2) throw new Error('the disk is full')
  }
  for (const frame of [reading(1), chunk(0, [1]), chunk(1, [2]), reading(2)]) device.send(frame)
  await until(async () => store.readings.length > 0 || !await isOnline())
  t.strictSame(store.readings, [2])
  t.strictSame(store.chunks, [{ deviceId: 'door', offset: 1, bytes: [2] }])
  t.strictSame(logs.map(({ msg, err }) => [msg, err?.message]), [
    ['Could not save a reading', 'the disk is full'],
    ['Could not save a chunk', 'the disk is full']
  ])
})

test('a frame above the size limit closes the connection with 1009', async (t) => {
  const { connectDevice } = await startGateway(t)
  const device = await connectDevice()
  device.send(Buffer.alloc(32_769))
  t.equal((await device.closed).code, 1009)
})

test("the response to a command is the device's answer", async (t) => {
  const { connectDevice, command } = await startGateway(t)
  const device = await connectDevice()
  for (const [name, ok] of [['lock', true], ['unlock', false]] as const) {
    const response = command(name)
    t.equal(await answer(device, ok), name)
    t.strictSame(await response, { status: 200, body: { ok } })
  }
  t.equal((await command('open')).status, 400)
})

test('a command without a valid answer gets 504, and one for an offline device 409', async (
  t, clock
) => {
  const { connectDevice, command } = await startGateway(t)
  const device = await connectDevice()

  const invalid = command('lock')
  await answer(device, 'yes')
  t.match(await invalid, { status: 504, body: { message: /does not match/ } })

  const unanswered = command('lock')
  await device.next()
  await clock.advance(5000)
  t.match(await unanswered, { status: 504, body: { message: /5000 ms/ } })

  const interrupted = command('lock')
  await device.next()
  device.socket.terminate()
  t.match(await interrupted, { status: 504, body: { message: /has ended/ } })

  t.strictSame(await command('lock'), { status: 409, body: { message: 'The device is offline' } })
})

test('a silent device is offline after the heartbeat', async (t, clock) => {
  const { connectDevice, isOnline } = await startGateway(t)
  const device = await connectDevice()
  device.socket.pause()
  await clock.advance(24_000)
  t.equal(await isOnline(), true)
  await clock.advance(3000)
  t.equal(await isOnline(), false)
})

test('a command can time out behind a backlog, although the device answers', async (t, clock) => {
  const { connectDevice, command, store } = await startGateway(t, {
    websock: { maxMailboxLength: 1 }
  })
  const [saving, saved] = [gate(), gate()]
  store.beforeSave = () => {
    saving.open()
    return saved.opened
  }
  const device = await connectDevice()
  for (const index of range(5000)) device.send(reading(index))
  await saving.opened

  const response = command('lock')
  await answer(device)
  await clock.advance(5000)
  t.equal((await response).status, 504)

  saved.open()
  await until(() => store.readings.length === 5000)
})

test('a replaced connection still saves its queued readings', async (t) => {
  const { connectDevice, command, store } = await startGateway(t)
  const saved = gate()
  store.beforeSave = () => saved.opened
  const previous = await connectDevice()
  for (const index of range(10)) previous.send(reading(index))
  // The pong shows that the gateway has read the readings.
  previous.socket.ping()
  await once(previous.socket, 'pong')

  const device = await connectDevice()
  const response = command('lock')
  await answer(device)
  t.equal((await response).status, 200)

  saved.open()
  t.strictSame(await previous.closed, { code: 1008, reason: 'replaced' })
  await until(() => store.readings.length === 10)
  t.strictSame(store.readings, range(10))
})

for (const cause of ['disconnect', 'replacement', 'deploy']) {
  test(`a backlog of 24 s is saved after a ${cause}`, async (t, clock) => {
    const { app, connectDevice, store, logs } = await startGateway(t)
    store.beforeSave = () => new Promise((resolve) => { setTimeout(resolve, 2400) })
    const device = await connectDevice()
    for (const index of range(10)) device.send(reading(index))
    device.socket.ping()
    await once(device.socket, 'pong')

    if (cause === 'deploy') {
      void app.websock.drain()
    } else {
      if (cause === 'disconnect') device.socket.close()
      else await connectDevice()
      await device.closed
    }
    await clock.advance(24_000)
    t.strictSame(store.readings, range(10))
    t.strictSame(logs, [])
  })
}

// Runs `device.ts` of the page "A device gateway".

const HANDSHAKE_TIMEOUT_MS = 15_000

void t.test('the device retries an unanswered upgrade, and sends its readings', async (t) => {
  const { port, store } = await startGateway(t)
  const proxy = await startProxy(t, port)
  proxy.isClosed = true
  const expireHandshake = expireTimers(t, HANDSHAKE_TIMEOUT_MS)

  const errors: string[] = []
  const intervals: Array<() => void> = []
  const timers: Array<() => void> = []
  await runCode(findCodeBlock('example/recipes/device-gateway.md', '[device.ts]'), {
    WebSocket,
    process: { env: { GATEWAY_URL: `ws://127.0.0.1:${proxy.port}` } },
    console: { error: (_text: string, error: Error) => errors.push(error.message) },
    setInterval: (task: () => void) => intervals.push(task),
    setTimeout: (task: () => void) => timers.push(task)
  })
  const measure = intervals[0]!
  measure()
  await until(() => proxy.connections === 1)
  proxy.isClosed = false

  await expireHandshake()
  await until(() => timers.length === 1)
  t.strictSame(errors, ['Opening handshake has timed out'])
  measure()
  const reconnect = timers[0]!
  reconnect()
  await t.resolves(until(() => store.readings.length === 2))
})
