'use strict'

const { FrameReceiver } = require('./frame-receiver')
const { Receiver } = require('./receiver')
const { Slice } = require('./slice')

/**
 * The first client triggers a broadcast of `count` messages. It sends the next trigger when half of
 * them have arrived, so that the server is not idle while the rest is read.
 *
 * Without an expected `message`, frames are only counted. With `isAcross` the first client is on
 * another node and receives nothing.
 */
async function measureFanOut (clients, { request, message, count }, times, isAcross = false) {
  const slice = new Slice()
  const receivers = isAcross ? clients.slice(1) : clients
  const expected = receivers.length * count
  const beganAtMs = []
  let waiting = 0
  const trigger = () => {
    const now = slice.begin()
    if (now === undefined) return
    beganAtMs.push(now)
    waiting += expected
    clients[0].write(request)
  }
  const onComplete = () => {
    if (waiting === 0) return slice.fail(new Error('received more messages than were triggered'))
    waiting--
    slice.count()
    if (waiting % expected === 0) slice.end(beganAtMs.shift())
    if (waiting === expected >> 1) trigger()
  }
  const Counter = message === undefined ? FrameReceiver : Receiver
  for (const client of receivers) {
    new Counter(client, {
      response: message,
      endless: true,
      onComplete,
      onError: (error) => slice.fail(error)
    }).start()
  }
  trigger()
  const { countedPerSecond, latencyMicroseconds, loadCpu } = await slice.measure(times)
  return { latencyMicroseconds, loadCpu, value: countedPerSecond }
}

module.exports = { measureFanOut }
