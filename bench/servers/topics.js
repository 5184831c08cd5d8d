'use strict'

const { sayMessage } = require('../load/messages')

const TOPICS = 1000
const TOPICS_PER_CONNECTION = 10

/** The number of kept topics whose memory is measured, and the messages in each. */
const KEPT_TOPICS = 20
const MESSAGES_PER_TOPIC = 5000

/** Subscribes each connection to several topics, so that all topics have equally many. */
function subscribeEach (connections, subscribe) {
  let number = 0
  for (const connection of connections) {
    for (let each = 0; each < TOPICS_PER_CONNECTION; each++) {
      subscribe(connection, nameTopic((number + each * TOPICS / TOPICS_PER_CONNECTION) % TOPICS))
    }
    number++
  }
}

/** Returns a name of twelve characters. Each is a new string, like a name from a message. */
function nameTopic (number) {
  return `market-${10_000 + number}`
}

/**
 * Broadcasts a numbered message twice per second. A server with the role `next` starts only when it
 * replaces another, which is shut down with `close`.
 */
function publishNumbered ({ commands, role, publish, close }) {
  const message = JSON.parse(sayMessage(0))
  let id
  let timer
  commands.publishFrom = (first) => {
    id = first
    timer = setInterval(() => publish({ ...message, id: id++ }), 500)
  }
  /** Shuts down, and resolves with the number of the next message. */
  commands.end = async () => {
    // Stop first, as an app must: a broadcast after the engine has stopped is lost.
    clearInterval(timer)
    await close()
    return id
  }
  if (role !== 'next') commands.publishFrom(1)
}

module.exports = {
  MESSAGES_PER_TOPIC, KEPT_TOPICS, TOPICS, TOPICS_PER_CONNECTION, publishNumbered, subscribeEach
}
