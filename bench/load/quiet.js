'use strict'

const { Receiver } = require('./receiver')
const { Slice } = require('./slice')

const PAUSE_MS = 5
/**
 * The number of bursts in flight. Together they are just under the 64 KiB that Node reads at once.
 * Above that, TCP autotuning decides how long a server keeps reading one socket, and the median
 * latency of the same server varies from 80 ms to 640 ms.
 */
const FLOOD_DEPTH = 2

/**
 * The first client floods the server. The others send one message, wait for its echo, and pause.
 * The result is the 99th percentile of their latency.
 */
async function measureQuiet ([flooder, ...others], { flood, single }, times) {
  const flooding = new Slice()
  const quiet = new Slice()
  startFlood(flooder, flood, flooding)
  for (const client of others) startQuiet(client, single, quiet)
  const [{ roundTripsPerSecond: bursts }, { latencyMicroseconds, loadCpu }] = await Promise.all([
    flooding.measure(times),
    quiet.measure(times)
  ])
  return {
    value: latencyMicroseconds.p99,
    loadCpu,
    more: { p50: latencyMicroseconds.p50, flooded: bursts * flood.count }
  }
}

function startFlood (client, { request, response }, slice) {
  const beganAtMs = []
  const send = () => {
    const now = slice.begin()
    if (now === undefined) return
    beganAtMs.push(now)
    client.write(request)
  }
  const onComplete = () => {
    slice.end(beganAtMs.shift())
    send()
  }
  new Receiver(client, {
    response,
    endless: true,
    onComplete,
    onError: (error) => slice.fail(error)
  }).start()
  for (let burst = 0; burst < FLOOD_DEPTH; burst++) send()
}

function startQuiet (client, { request, response }, slice) {
  let beganAtMs
  const send = () => {
    beganAtMs = slice.begin()
    if (beganAtMs !== undefined) client.write(request)
  }
  const onComplete = () => {
    slice.end(beganAtMs)
    setTimeout(send, PAUSE_MS)
  }
  new Receiver(client, { response, onComplete, onError: (error) => slice.fail(error) }).start()
  send()
}

module.exports = { measureQuiet }
