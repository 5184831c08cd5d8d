'use strict'

/*
 * Measures the overhead of telemetry. Run `node bench/channels.js`.
 *
 * It first reports the time and heap allocation per call of each part, without a listener and with
 * an empty one. It then reports the time per text echo over TCP, in bursts of 64, without listeners
 * and with one on every channel.
 */

const { subscribe, unsubscribe } = require('node:diagnostics_channel')
const { once } = require('node:events')
const net = require('node:net')
const { setFlagsFromString } = require('node:v8')
const { runInNewContext } = require('node:vm')
const Fastify = require('fastify')
const { websock } = require('../src/index.ts')
const { callbackChannel, channels, traceCallback } = require('../src/server/telemetry/channels.ts')
const { CallbackMeter } = require('../src/server/telemetry/callback-meter.ts')
const { RouteTelemetry, WatchLists } = require('../src/server/telemetry/telemetry.ts')

const CALLS = 2_000_000
const ROUNDS = 5
const BURST = 64
const BURSTS = 2_000

setFlagsFromString('--expose-gc')
const gc = runInNewContext('gc')
const ignore = () => {}
const names = Object.values(channels).map(({ name }) => name)
const tracing = { start: ignore, end: ignore, asyncStart: ignore, asyncEnd: ignore, error: ignore }

function listen () {
  for (const name of names) subscribe(name, ignore)
  callbackChannel.subscribe(tracing)
}

function stopListening () {
  for (const name of names) unsubscribe(name, ignore)
  callbackChannel.unsubscribe(tracing)
}

const route = new RouteTelemetry('/', new WatchLists())
const meter = new CallbackMeter()
const connection = { id: 'node.1', server: {} }
let calls = 0
const call = () => calls++

const PARTS = {
  'a callback, with its timing': () => {
    const startedAt = meter.started()
    if (callbackChannel.hasSubscribers) {
      traceCallback({
        id: connection.id,
        route: '/',
        server: connection.server,
        callback: 'handleIn'
      }, call)
    } else call()
    meter.ended(startedAt)
  },
  'a callback, the channel alone': () => {
    if (callbackChannel.hasSubscribers) {
      traceCallback({
        id: connection.id,
        route: '/',
        server: connection.server,
        callback: 'handleIn'
      }, call)
    } else call()
  },
  'a rejected message': () => route.messageRefused('mismatch', connection),
  'a failed callback': () => route.callbackFailed('handleIn', undefined, connection)
}

/** Returns the lowest time and allocation per call of several rounds. */
function measure (part) {
  let ns = Infinity
  let bytes = Infinity
  for (let round = 0; round < ROUNDS; round++) {
    gc()
    const heap = process.memoryUsage().heapUsed
    const from = process.hrtime.bigint()
    for (let i = 0; i < CALLS; i++) part()
    ns = Math.min(ns, Number(process.hrtime.bigint() - from) / CALLS)
    bytes = Math.min(bytes, Math.max(0, process.memoryUsage().heapUsed - heap) / CALLS)
  }
  return `${ns.toFixed(1)} ns, ${bytes.toFixed(2)} bytes`
}

/** A masked text frame of 16 bytes; the mask is 0. */
const FRAME = Buffer.concat([Buffer.from([0x81, 0x90, 0, 0, 0, 0]), Buffer.alloc(16, 'x')])
const ECHO_BYTES = 18

async function openEcho () {
  const app = Fastify()
  await app.register(websock)
  app.get('/', { websocketHandler: { handleIn: ({ data }, _state, ws) => ws.push(data) } })
  await app.listen({ port: 0, host: '127.0.0.1' })
  const socket = net.connect(app.server.address().port, '127.0.0.1')
  socket.write('GET / HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n' +
    'Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n')
  await once(socket, 'data')
  return { app, socket }
}

/** Returns the time per echoed message, in µs. */
async function echo (socket) {
  const burst = Buffer.concat(Array(BURST).fill(FRAME))
  let left = BURSTS
  let missing = 0
  const from = process.hrtime.bigint()
  await new Promise((resolve) => {
    const send = () => {
      missing = BURST * ECHO_BYTES
      socket.write(burst)
    }
    socket.on('data', function read (chunk) {
      missing -= chunk.length
      if (missing > 0) return
      if (--left > 0) return send()
      socket.off('data', read)
      resolve()
    })
    send()
  })
  return Number(process.hrtime.bigint() - from) / 1000 / (BURST * BURSTS)
}

async function main () {
  for (const [name, part] of Object.entries(PARTS)) {
    const alone = measure(part)
    listen()
    const withListener = measure(part)
    stopListening()
    console.log(`${name}: ${alone} without a listener, ${withListener} with a listener`)
  }
  const { app, socket } = await openEcho()
  const alone = []
  const withListener = []
  await echo(socket)
  for (let round = 0; round < 11; round++) {
    alone.push(await echo(socket))
    listen()
    withListener.push(await echo(socket))
    stopListening()
  }
  const median = (values) => values.sort((one, other) => one - other)[values.length >> 1].toFixed(2)
  console.log(`an echo: ${median(alone)} µs without a listener, ` +
    `${median(withListener)} µs with a listener`)
  socket.destroy()
  await app.close()
}

main()
