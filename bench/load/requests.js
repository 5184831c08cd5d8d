'use strict'

const { maskedFrame, plainFrame } = require('./frames')
const { PACKET_SEPARATOR } = require('./polling-client')

const ORDER = { item: 'a pot of green tea', quantity: 3 }
const RECEIPT = { item: ORDER.item, total: 12 }

/** The same request and response in the wire format of each library. */
const PROTOCOLS = {
  ours: {
    request: (id) => JSON.stringify({ $call: 'buy', ref: `${id}`, input: ORDER }),
    response: (id) => JSON.stringify({ $reply: `${id}`, result: RECEIPT })
  },
  'socket.io': {
    request: (id) => `42${id}${JSON.stringify(['buy', ORDER])}`,
    response: (id) => `43${id}${JSON.stringify([RECEIPT])}`
  },
  trpc: {
    request: (id) =>
      JSON.stringify({ id, method: 'mutation', params: { input: ORDER, path: 'buy' } }),
    response: (id) => JSON.stringify({ id, result: { type: 'data', data: RECEIPT } }),
    // tRPC's client sends the requests of one tick as an array in one frame.
    batch: (requests) => requests.length === 1 ? requests : [`[${requests.join(',')}]`]
  }
}

/** Returns one write with `count` requests, and the bytes of their responses. */
function buildRequests (protocol, count) {
  const { request, response, batch = (requests) => requests } = PROTOCOLS[protocol]
  const ids = buildIds(count)
  const toFrames = (texts, frame) =>
    Buffer.concat(texts.map((text) => frame('text', Buffer.from(text))))
  return {
    count,
    request: toFrames(batch(ids.map(request)), maskedFrame),
    response: toFrames(ids.map(response), plainFrame)
  }
}

/** Like `buildRequests`, for long polling. socket.io's bodies have packets instead of frames. */
function buildPolledRequests (protocol, count) {
  if (protocol !== 'socket.io') return buildRequests(protocol, count)
  const { request, response } = PROTOCOLS[protocol]
  const ids = buildIds(count)
  return {
    count,
    request: Buffer.from(ids.map(request).join(PACKET_SEPARATOR)),
    response: Buffer.from(ids.map((id) => response(id) + PACKET_SEPARATOR).join(''))
  }
}

function buildIds (count) {
  return Array.from({ length: count }, (_, index) => 1000 + index)
}

module.exports = { buildPolledRequests, buildRequests }
