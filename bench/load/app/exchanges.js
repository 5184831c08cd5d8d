'use strict'

const { Slice } = require('../slice')
const { PROTOCOLS, WINDOW } = require('./protocols')
const { isSignal, requestReceiptIfDue } = require('./receipts')
const { readResponses } = require('./responses')

const ORDER = { item: 'a pot of green tea', quantity: 3 }
const TOKENS_PER_STREAM = 250
const ROOMS = 1000
const ID = 1000

/** The room that each client has joined, by its number. */
const roomOfClient = new WeakMap()

/**
 * The scenarios of the `app` workload. Each returns a function that runs one exchange of a client,
 * and calls `done` with the number of its operations.
 */
const SCENARIOS = {
  quote ({ protocol, inFlight }, exchange) {
    const ids = Array.from({ length: inFlight }, (_, index) => ID + index)
    const request = protocol.calls('quote', ids, ORDER)
    const expected = toBuffers(Array(inFlight).fill('"total":12}'))
    return (client, done) => exchange(client, request, expected, () => done(inFlight))
  },

  list ({ protocol, count }, exchange) {
    const request = protocol.calls('list', [ID], { count })
    const expected = toBuffers([`"card-${count - 1}"`])
    return (client, done) => exchange(client, request, expected, () => done(1))
  },

  tokens ({ protocol }, exchange) {
    const request = protocol.calls('tokens', [ID], { count: TOKENS_PER_STREAM })
    const { aroundStream, acknowledge } = protocol
    const tokens = Array(TOKENS_PER_STREAM).fill('" token"')
    const expected = toBuffers([...aroundStream.slice(0, -1), ...tokens, aroundStream.at(-1)])
    return (client, done) => {
      exchange(client, request, expected, () => done(TOKENS_PER_STREAM), (count) => {
        if (acknowledge && count % (WINDOW / 2) === 0) client.write(acknowledge(ID, count))
      })
    }
  },

  /** As in a navigation, a client leaves its room and joins the next. */
  navigate ({ protocol }, exchange) {
    const requests = Array.from({ length: ROOMS }, (_, room) => Buffer.concat([
      protocol.leave(ID + room, `room ${room}`),
      buildWatch(protocol, (room + 1) % ROOMS)
    ]))
    const expected = toBuffers([...protocol.afterLeave, protocol.started])
    return (client, done) => {
      const room = roomOfClient.get(client)
      roomOfClient.set(client, (room + 1) % ROOMS)
      exchange(client, requests[room], expected, () => done(1))
    }
  },

  /** The first clients each broadcast to room 0 at once. Its members are all other clients. */
  announce ({ protocol, clients, senders }, exchange) {
    const request = protocol.calls('announce', [ID + ROOMS], { room: 'room 0' })
    const members = clients.slice(senders)
    const [reply, cards] = [toBuffers(['']), toBuffers(Array(senders).fill('"card-0"'))]
    return (_client, done) => {
      let waiting = clients.length
      const onReceived = () => { if (--waiting === 0) done(members.length * senders) }
      for (const member of members) exchange(member, undefined, cards, onReceived)
      for (const sender of clients.slice(0, senders)) exchange(sender, request, reply, onReceived)
    }
  }
}

/**
 * Repeats a scenario. `total` counts all operations, including those before `times.warmMs`.
 * With `pauseMs`, the server is idle between two exchanges. `value` is their median time in µs.
 */
async function measureScenario (clients, { scenario, protocol: name, pauseMs, ...options }, times) {
  const slice = new Slice()
  const exchange = buildExchange(clients, name, (error) => slice.fail(error))
  const run = SCENARIOS[scenario]({ ...options, clients, protocol: PROTOCOLS[name] }, exchange)
  let total = 0
  const repeat = (client) => {
    const beganAtMs = slice.begin()
    if (beganAtMs === undefined) return
    run(client, (operations) => {
      total += operations
      slice.end(beganAtMs)
      if (pauseMs === undefined) repeat(client)
      else setTimeout(repeat, pauseMs, client)
    })
  }
  for (const client of scenario === 'announce' ? clients.slice(0, 1) : clients) repeat(client)
  const { latencyMicroseconds, loadCpu } = await slice.measure(times)
  return { latencyMicroseconds, loadCpu, total, value: latencyMicroseconds?.p50 }
}

/** Makes the clients join evenly spread rooms. With `senders`, all but that many join room 0. */
function watchRooms (clients, { protocol: name, senders = 0 }) {
  const protocol = PROTOCOLS[name]
  const expected = toBuffers([protocol.started])
  const members = clients.slice(senders)
  return new Promise((resolve, reject) => {
    const exchange = buildExchange(members, name, reject)
    let waiting = members.length
    for (const [number, client] of members.entries()) {
      const room = senders > 0 ? 0 : Math.floor(number * ROOMS / members.length)
      roomOfClient.set(client, room)
      exchange(client, buildWatch(protocol, room), expected, () => {
        if (--waiting === 0) resolve()
      })
    }
  })
}

function buildWatch (protocol, room) {
  return protocol.calls('watch', [ID + room], { room: `room ${room}` })
}

/**
 * Returns a function that writes a request, and calls `done` after its responses. `expected` has a
 * part of each response, in order. Any other response, and a close, call `fail`.
 */
function buildExchange (clients, protocol, fail) {
  const pending = new Map()
  for (const client of clients) {
    client.onEnd = (reason) => fail(new Error(reason))
    readResponses(client, protocol === 'http', (payload) => {
      if (isSignal(payload)) return
      const exchange = pending.get(client)
      const part = exchange?.expected[exchange.count++]
      if (part === undefined || !payload.includes(part)) {
        return fail(new Error(`unexpected response: ${payload.subarray(0, 100)}`))
      }
      if (exchange.count === exchange.expected.length) exchange.done()
      else exchange.onProgress?.(exchange.count)
    })
  }
  return (client, request, expected, done, onProgress) => {
    pending.set(client, { expected, count: 0, done, onProgress })
    if (request === undefined) return
    client.write(request)
    requestReceiptIfDue(client)
  }
}

function toBuffers (texts) {
  return texts.map((text) => Buffer.from(text))
}

module.exports = { measureScenario, watchRooms }
