'use strict'

const { ENDED, openClient } = require('./client')
const { Receiver } = require('./receiver')
const { Slice } = require('./slice')

const CONCURRENCY = 16

/** Repeatedly connects, upgrades, echoes one message, closes, and waits for the server's FIN. */
async function measureSetUp (target, burst, times) {
  const slice = new Slice()
  const run = async () => {
    for (let beganAtMs = slice.begin(); beganAtMs !== undefined; beganAtMs = slice.begin()) {
      await connectOnce(target, burst)
      slice.end(beganAtMs)
    }
  }
  for (let lane = 0; lane < CONCURRENCY; lane++) run().catch((error) => slice.fail(error))
  const { roundTripsPerSecond, latencyMicroseconds, loadCpu } = await slice.measure(times)
  return { latencyMicroseconds, loadCpu, value: roundTripsPerSecond }
}

async function connectOnce (target, { request, response, close }) {
  const client = await openClient(target)
  await exchange(client, request, response)
  await exchange(client, close.request, close.response)
  await new Promise((resolve, reject) => {
    client.onBytes = () => reject(new Error('received data after the close frame'))
    client.onEnd = (reason) => reason === ENDED ? resolve() : reject(new Error(reason))
  })
  client.end()
}

function exchange (client, request, response) {
  return new Promise((resolve, reject) => {
    new Receiver(client, { response, onComplete: resolve, onError: reject }).start()
    client.write(request)
  })
}

module.exports = { measureSetUp }
