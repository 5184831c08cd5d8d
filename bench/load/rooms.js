'use strict'

const { setTimeout: delay } = require('node:timers/promises')
const { openClient } = require('./client')
const { buildJoin } = require('./messages')
const { readTextFrames } = require('./text-frames')

const JOINS_PER_CLIENT = 5
const CLIENTS_PER_ROOM = 10

/** After a deployment, the clients reconnect within this time. */
const RECONNECT_MS = 1000
/** The delay before a client retries a join or a connection that has failed. */
const RETRY_MS = 1000

/** Returns the number of rooms that this many clients fill. */
function countRooms (clients) {
  return clients * JOINS_PER_CLIENT / CLIENTS_PER_ROOM
}

/** Returns the rooms of a client, so that all rooms have equally many members. */
function roomsOf (number, clients) {
  const step = countRooms(clients) / JOINS_PER_CLIENT
  return Array.from({ length: JOINS_PER_CLIENT }, (_, each) => number % step + each * step)
}

/** Makes open clients join their rooms. */
async function joinRooms (clients) {
  const failures = { joins: 0 }
  await Promise.all(clients.map((client, number) =>
    joinAll(client, { rooms: roomsOf(number, clients.length), failures })))
}

/**
 * Connects the clients and rejoins their rooms, each from the position in `positions`. `value` is
 * the time in ms until every join has received its reply and the one message that it has missed.
 */
async function measureRejoin ({ target, clients, positions }) {
  const failures = { joins: 0, connections: 0 }
  const rejoin = async (number) => {
    await delay(RECONNECT_MS * number / clients)
    for (;;) {
      try {
        const client = await openClient(target, number)
        await joinAll(client, { rooms: roomsOf(number, clients), positions, failures })
        return client
      } catch {
        failures.connections++
        await delay(RETRY_MS)
      }
    }
  }
  const beganAtMs = performance.now()
  const joined = await Promise.all(Array.from({ length: clients }, (_, number) => rejoin(number)))
  return { joined, value: performance.now() - beganAtMs, failures }
}

/** Sends all joins at once, and retries those that fail. Rejects if the connection closes. */
function joinAll (client, { rooms, positions, failures }) {
  const frameOf = (room) => buildJoin(room, positions?.[room])
  let awaitedFrames = rooms.length * (positions === undefined ? 1 : 2)
  return new Promise((resolve, reject) => {
    client.onEnd = (reason) => reject(new Error(reason))
    readTextFrames(client, (text) => {
      const { $reply, error } = JSON.parse(text)
      if (error !== undefined) {
        failures.joins++
        setTimeout(() => client.write(frameOf(Number($reply))), RETRY_MS)
      } else if (--awaitedFrames === 0) resolve()
    })
    client.write(Buffer.concat(rooms.map(frameOf)))
  })
}

module.exports = { JOINS_PER_CLIENT, countRooms, joinRooms, measureRejoin }
