'use strict'

const { Receiver } = require('./receiver')
const { Slice } = require('./slice')

/** Counts messages that the server sends unprompted. */
async function measureStream (clients, response, times) {
  const slice = new Slice()
  const onComplete = () => slice.count()
  for (const client of clients) {
    new Receiver(client, {
      response,
      endless: true,
      onComplete,
      onError: (error) => slice.fail(error)
    }).start()
  }
  const { countedPerSecond, loadCpu } = await slice.measure(times)
  return { messagesPerSecond: countedPerSecond, loadCpu }
}

module.exports = { measureStream }
