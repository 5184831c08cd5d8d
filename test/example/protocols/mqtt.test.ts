import { generate, parser, type IConnectPacket, type Packet } from 'mqtt-packet'
import type { Test } from 'tap'
import { connect } from '../../helpers/client.ts'
import { buildPluginApp } from '../../helpers/example/plugins.ts'
import { testOnBothSockets as test, type Listen } from '../../helpers/sockets.ts'
import { FLOOD_BYTES, untilStalled } from '../../helpers/stalled-client.ts'
import { until } from '../../helpers/until.ts'

/** How long aedes waits for a subscriber by default. */
const DRAIN_TIMEOUT_MS = 60_000
const BATCH = [...'0123456789']
const PHOTO = Buffer.alloc(512 * 1024)

async function connectDevice (t: Test, url: string, options: Omit<IConnectPacket, 'cmd'>) {
  const { socket } = await connect(t, url, { protocols: ['mqtt'] })
  const packets: Packet[] = []
  const packetParser = parser().on('packet', (packet) => packets.push(packet))
  socket.on('message', (bytes: Buffer) => packetParser.parse(bytes))
  const send = (packet: Packet): void => socket.send(generate(packet))
  send({ cmd: 'connect', ...options })
  await until(() => packets.length > 0)
  return {
    socket,
    send,
    publish (topic: string, ...payloads: Array<string | Buffer>): void {
      socket.send(Buffer.concat(payloads.map((payload) =>
        generate({ cmd: 'publish', topic, payload, qos: 0, dup: false, retain: false }))))
    },
    async subscribe (topic: string): Promise<void> {
      send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic, qos: 0 }] })
      await until(() => packets.some(({ cmd }) => cmd === 'suback'))
    },
    received: () => packets.flatMap((each) => each.cmd === 'publish' ? [String(each.payload)] : [])
  }
}

/** A sensor sends two batches and leaves. A stalled phone keeps aedes from reading the second. */
async function leaveDuringStall (t: Test, listen: Listen) {
  const websock = { heartbeatIntervalMs: 0 }
  const { app, logs } = await buildPluginApp(t, 'protocols/mqtt', { websock })
  const url = (await listen(app)).url('/mqtt')
  const will = { topic: 'sensor', payload: Buffer.from('failed') }
  const sensor = await connectDevice(t, url, { clientId: 'sensor', will })
  const camera = await connectDevice(t, url, { clientId: 'camera' })
  const store = await connectDevice(t, url, { clientId: 'store' })
  const phone = await connectDevice(t, url, { clientId: 'phone' })
  await store.subscribe('sensor')
  await phone.subscribe('#')

  phone.socket.pause()
  for (let bytes = 0; bytes < FLOOD_BYTES; bytes += PHOTO.length) camera.publish('photo', PHOTO)
  await untilStalled(app, () => true)
  sensor.publish('sensor', ...BATCH)
  await until(() => store.received().length === BATCH.length)
  sensor.publish('sensor', 'last')
  sensor.send({ cmd: 'disconnect' })
  sensor.socket.close(1000)
  await until(() => {
    const { open, closing } = app.websock.stats().routes['/mqtt']!.connections
    return open + closing === 3
  })
  t.strictSame(store.received(), BATCH)
  return { app, logs, store }
}

test('delivers the last messages of a client behind a stalled one', async (t, listen, clock) => {
  const { store } = await leaveDuringStall(t, listen)
  await clock.advance(DRAIN_TIMEOUT_MS)
  await until(() => store.received().length > BATCH.length)
  t.strictSame(store.received(), [...BATCH, 'last'])
})

test('a shutdown ends the grace period instead of waiting for it', async (t, listen, clock) => {
  const { app, logs } = await leaveDuringStall(t, listen)
  const simulatedMs = await clock.runUntilSettled(app.close())
  t.ok(simulatedMs < DRAIN_TIMEOUT_MS, `${simulatedMs} ms`)
  await clock.advance(2 * DRAIN_TIMEOUT_MS)
  t.strictSame(logs.filter(({ msg }) => /still in use/.test(String(msg))), [])
})
