'use strict'

const { createHash } = require('node:crypto')
const { maskedFrame, plainFrame } = require('./frames')
const { ticketsMessage } = require('./tickets')

const BINARY_BYTES = 16 * 1024
const LARGE_BYTES = 200_000

/**
 * The echoed payloads: JSON of 80 bytes and of 200 kB, each also as a socket.io event, and binary
 * data of 16 KiB and 200 kB. `number` makes the messages of a burst differ.
 */
const PAYLOADS = {
  text: { opcode: 'text', build: (number) => Buffer.from(sayMessage(number)) },
  event: { opcode: 'text', build: (number) => Buffer.from(`42["m",${sayMessage(number)}]`) },
  'large-json': { opcode: 'text', build: (number) => Buffer.from(ticketsMessage(number)) },
  'large-event': {
    opcode: 'text',
    build: (number) => Buffer.from(`42["m",${ticketsMessage(number)}]`)
  },
  binary: {
    opcode: 'binary',
    build: (number) => Buffer.alloc(BINARY_BYTES, `${100_000 + number}|`)
  },
  large: { opcode: 'binary', build: (number) => Buffer.alloc(LARGE_BYTES, `${100_000 + number}|`) }
}

function sayMessage (number) {
  return JSON.stringify({
    type: 'say',
    id: 100_000 + number,
    text: 'The quick brown fox jumps over a dog, lazily'
  })
}

/** Returns one write with `count` frames, and the bytes of the expected responses. */
function buildBurst (payload, count) {
  const { opcode, build } = PAYLOADS[payload]
  const payloads = Array.from({ length: count }, (_, number) => build(number))
  return {
    count,
    request: Buffer.concat(payloads.map((each) => maskedFrame(opcode, each))),
    response: Buffer.concat(payloads.map((each) => plainFrame(opcode, each)))
  }
}

/** Returns the frame that triggers `count` broadcasts, and the frame of one broadcast. */
function buildTrigger (socketIo, count) {
  const [request, message] = socketIo
    ? [`42["go",${count}]`, `42["m",${sayMessage(0)}]`]
    : [`go ${count}`, sayMessage(0)]
  return {
    count,
    request: maskedFrame('text', Buffer.from(request)),
    message: plainFrame('text', Buffer.from(message))
  }
}

/** Returns the trigger for a route with joins, which accepts only JSON. */
function buildJsonTrigger (count) {
  const request = JSON.stringify({ event: 'go', count })
  return { count, request: maskedFrame('text', Buffer.from(request)) }
}

/** Returns the frame that joins a room. Its ref is the room. */
function buildJoin (room, since) {
  const join = { $call: 'open', kind: 'join', input: { room }, ref: `${room}`, since }
  return maskedFrame('text', Buffer.from(JSON.stringify(join)))
}

/** Returns a client's close frame and the server's response. */
function buildClose () {
  const code = Buffer.from([1000 >> 8, 1000 & 0xff])
  return { request: maskedFrame('close', code), response: plainFrame('close', code) }
}

const SNAPSHOT_REQUEST = 'snapshot'

/** Returns about 200 kB of JSON whose values vary, so that it compresses like real data. */
function buildSnapshot () {
  const cards = Array.from({ length: 2070 }, (_, number) => ({
    id: createHash('md5').update(String(number)).digest('hex'),
    title: `Card number ${number}`,
    column: ['todo', 'doing', 'done'][number % 3],
    votes: number * 7919 % 1000
  }))
  return JSON.stringify(cards)
}

module.exports = {
  SNAPSHOT_REQUEST,
  buildBurst,
  buildClose,
  buildJoin,
  buildJsonTrigger,
  buildSnapshot,
  buildTrigger,
  sayMessage
}
