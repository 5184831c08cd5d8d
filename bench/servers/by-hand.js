'use strict'

const Ajv = require('ajv')
const { SNAPSHOT_REQUEST, buildSnapshot, sayMessage } = require('../load/messages')
const { buildTicketsSchema } = require('./tickets')
const { MESSAGES_PER_TOPIC, KEPT_TOPICS, subscribeEach } = require('./topics')

const TIMER_INTERVAL_MS = 1000

/** Each task written directly for `ws`. A task returns the listener for new sockets. */
const TASKS_BY_HAND = {
  echo: () => (socket) => {
    socket.on('message', (data, binary) => socket.send(data, { binary }))
  },

  idle: () => () => {},

  json: () => buildJsonEcho(new Ajv().compile({
    type: 'object',
    properties: { type: { const: 'say' }, id: { type: 'integer' }, text: { type: 'string' } },
    required: ['type', 'id', 'text']
  })),

  /** Checks formats too, as Fastify's Ajv does. */
  largeJson () {
    // Loaded here, so that they are not on the heap of the other tasks.
    const addFormats = require('ajv-formats')
    const { Type } = require('./schemas')
    return buildJsonEcho(addFormats(new Ajv()).compile(buildTicketsSchema(Type)))
  },

  fanOut () {
    const sockets = new Set()
    const text = sayMessage(0)
    return (socket) => {
      sockets.add(socket)
      socket.on('close', () => sockets.delete(socket))
      socket.on('message', (trigger) => {
        for (let left = readTrigger(trigger.toString()); left > 0; left--) {
          for (const each of sockets) each.send(text)
        }
      })
    }
  },

  snapshot () {
    const snapshot = buildSnapshot()
    return (socket) => {
      socket.on('message', (data) => {
        const text = data.toString()
        if (text === SNAPSHOT_REQUEST) socket.send(snapshot)
        else socket.send(text, { compress: false })
      })
    }
  },

  replay () {
    const texts = Array.from({ length: 100 }, (_, number) => sayMessage(number))
    return (socket) => {
      socket.on('message', () => { for (const text of texts) socket.send(text) })
    }
  },

  keep (commands) {
    const topics = []
    commands.keep = () => {
      for (let topic = 0; topic < KEPT_TOPICS; topic++) {
        topics.push(Array.from({ length: MESSAGES_PER_TOPIC }, (_, number) => sayMessage(number)))
      }
      return KEPT_TOPICS * MESSAGES_PER_TOPIC
    }
    return () => {}
  },

  /** Indexes sockets by topic, and topics by socket for the cleanup on close. */
  subscribe (commands) {
    const sockets = new Set()
    const subscribers = new Map()
    const topics = new Map()
    const add = (map, key, value) => {
      if (!map.has(key)) map.set(key, new Set())
      map.get(key).add(value)
    }
    commands.subscribe = () => subscribeEach(sockets, (socket, topic) => {
      add(subscribers, topic, socket)
      add(topics, socket, topic)
    })
    return (socket) => {
      sockets.add(socket)
      socket.on('close', () => {
        sockets.delete(socket)
        for (const topic of topics.get(socket) ?? []) {
          const left = subscribers.get(topic)
          left.delete(socket)
          if (left.size === 0) subscribers.delete(topic)
        }
        topics.delete(socket)
      })
    }
  },

  timer () {
    const text = sayMessage(0)
    return (socket) => {
      const timer = setInterval(() => socket.send(text), TIMER_INTERVAL_MS)
      socket.on('close', () => clearInterval(timer))
    }
  }
}

/** Returns a listener for new sockets that parses, validates and serializes each message. */
function buildJsonEcho (validate) {
  return (socket) => {
    socket.on('message', (data, binary) => {
      if (binary) return socket.close(1007)
      let message
      try {
        message = JSON.parse(data.toString())
      } catch {
        return socket.close(1007)
      }
      if (!validate(message)) return socket.close(1008)
      socket.send(JSON.stringify(message))
    })
  }
}

/** Returns the number of messages that a trigger such as "go 8" asks to broadcast. */
function readTrigger (trigger) {
  return Number(trigger.slice(3))
}

module.exports = { TASKS_BY_HAND, TIMER_INTERVAL_MS, readTrigger }
