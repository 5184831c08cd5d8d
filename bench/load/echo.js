'use strict'

const { Receiver } = require('./receiver')
const { Slice } = require('./slice')

/** Each client repeatedly sends a burst and waits for all of its responses. */
async function measureEcho (clients, { count, request, response }, times) {
  const slice = new Slice()
  let total = 0
  for (const client of clients) {
    let beganAtMs
    const send = () => {
      beganAtMs = slice.begin()
      if (beganAtMs !== undefined) client.write(request)
    }
    const onComplete = () => {
      total += count
      slice.end(beganAtMs)
      send()
    }
    new Receiver(client, { response, onComplete, onError: (error) => slice.fail(error) }).start()
    send()
  }
  const { roundTripsPerSecond, latencyMicroseconds, loadCpu } = await slice.measure(times)
  return { latencyMicroseconds, loadCpu, total, value: roundTripsPerSecond * count }
}

module.exports = { measureEcho }
