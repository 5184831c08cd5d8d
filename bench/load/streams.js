'use strict'

const { maskedFrame, plainFrame } = require('./frames')
const { sayMessage } = require('./messages')
const { Receiver } = require('./receiver')
const { Slice } = require('./slice')

const MESSAGES_PER_STREAM = 512
/** This library's client has this window, and acknowledges each time it has read half of it. */
const WINDOW = 128

/** One stream in the wire format of each library. */
const PROTOCOLS = {
  ours: {
    request: (input) => ({ $call: 'read', kind: 'stream', ref: '1', input, window: WINDOW }),
    before: [],
    message: (message) => ({ $to: '1', $message: message }),
    after: [{ $reply: '1' }],
    acknowledgement: (count) => ({ $ack: '1', count })
  },
  trpc: {
    request: (input) => ({ id: 1, method: 'subscription', params: { input, path: 'read' } }),
    before: [{ id: 1, result: { type: 'started' } }],
    message: (data) => ({ id: 1, result: { type: 'data', data } }),
    after: [{ id: 1, result: { type: 'stopped' } }]
  }
}

/** Each client reads one stream after another. `value` is the messages per second. */
async function measureStreams (clients, { protocol, isPaced }, times) {
  const stream = buildStream(PROTOCOLS[protocol], isPaced)
  const slice = new Slice()
  for (const client of clients) readStreams(client, stream, slice)
  const { countedPerSecond, loadCpu } = await slice.measure(times)
  return { loadCpu, value: countedPerSecond }
}

function buildStream ({ request, before, message, after, acknowledgement }, isPaced) {
  const fromClient = (value) => maskedFrame('text', Buffer.from(JSON.stringify(value)))
  const fromServer = (value) => plainFrame('text', Buffer.from(JSON.stringify(value)))
  const messageFrame = fromServer(message(JSON.parse(sayMessage(0))))
  return {
    request: fromClient(request({ count: MESSAGES_PER_STREAM, isPaced })),
    response: Buffer.concat([
      ...before.map(fromServer),
      ...Array(MESSAGES_PER_STREAM).fill(messageFrame),
      ...after.map(fromServer)
    ]),
    messageBytes: messageFrame.length,
    acknowledge: acknowledgement && ((count) => fromClient(acknowledgement(count)))
  }
}

function readStreams (client, { request, response, messageBytes, acknowledge }, slice) {
  let beganAtMs
  let bytes
  let acknowledged
  const start = () => {
    bytes = acknowledged = 0
    beganAtMs = slice.begin()
    if (beganAtMs !== undefined) client.write(request)
  }
  const onComplete = () => {
    slice.end(beganAtMs)
    start()
  }
  new Receiver(client, { response, onComplete, onError: (error) => slice.fail(error) }).start()
  const compare = client.onBytes
  client.onBytes = (buffer, length) => {
    const countBefore = Math.floor(bytes / messageBytes)
    bytes += length
    const count = Math.floor(bytes / messageBytes)
    slice.count(count - countBefore)
    if (acknowledge !== undefined && count - acknowledged >= WINDOW / 2) {
      acknowledged = count
      client.write(acknowledge(count))
    }
    compare(buffer, length)
  }
  start()
}

module.exports = { measureStreams }
