'use strict'

const { createRequire } = require('node:module')
const { join } = require('node:path')
const { SNAPSHOT_REQUEST, buildSnapshot, sayMessage } = require('../load/messages')
const APP_TASKS = require('./app/ours')
const { TIMER_INTERVAL_MS, readTrigger } = require('./by-hand')
const LAYER_TASKS = require('./layers/ours')
const JOIN_TASKS = require('./ours-joins')
const REQUEST_TASKS = require('./ours-requests')
const { onRequest, querystring } = require('./set-up')
const { buildTicketsSchema } = require('./tickets')
const { MESSAGES_PER_TOPIC, KEPT_TOPICS, publishNumbered, subscribeEach } = require('./topics')

/** This library, from the built checkout at `checkout`. */
async function start ({
  task, variant = {}, asynchronous = false, plugin = {}, role, checkout = join(__dirname, '../..'),
  ...broker
}, commands) {
  const requireFromCheckout = createRequire(join(checkout, 'package.json'))
  const Fastify = requireFromCheckout('fastify')
  const websock = requireFromCheckout('fastify-websock')
  const app = Fastify()
  app.decorateRequest('user', '')
  await app.register(
    websock,
    { ...plugin, ...createEngine(requireFromCheckout, broker) }
  )
  app.get('/ws', TASKS[task]({
    app, variant, asynchronous, commands, role, websock, topic: websock.topic, requireFromCheckout
  }))
  await app.listen({ host: '127.0.0.1', port: 0, backlog: 4096 })
  await app.websock.engineReady()
  if (role === 'receives') {
    app.websock.subscribe('all', {})
    await app.websock.subscriptionReady('all')
  }
  return app.server.address().port
}

/** Returns `{ engine }` if the row uses one, and otherwise no options. */
function createEngine (
  requireFromCheckout,
  { redisPort, redisPath, redisPrefix, group, hasDatabase, postgresUrl, schema, pollMs }
) {
  if (postgresUrl !== undefined) {
    const { Pool } = requireFromCheckout('pg')
    const { postgresEngine } = requireFromCheckout('./dist/engines/postgres-engine.js')
    const pool = new Pool({ connectionString: postgresUrl })
    return { engine: postgresEngine(pool, { schema, pollMs }) }
  }
  if (group !== undefined) {
    const { localEngine } = requireFromCheckout('./dist/engines/local-engine.js')
    const options = hasDatabase ? [{ Database: require('node:sqlite').DatabaseSync }] : []
    return { engine: localEngine(group, ...options) }
  }
  if (redisPort === undefined && redisPath === undefined) return {}
  const { createClient } = requireFromCheckout('redis')
  const { redisEngine } = requireFromCheckout('./dist/engines/redis-engine.js')
  const socket = redisPath ? { path: redisPath } : { host: '127.0.0.1', port: redisPort }
  const client = createClient({ socket }).on('error', () => {})
  return { engine: redisEngine(client, { prefix: redisPrefix }) }
}

/** Loaded on demand, so that TypeBox is not on the heap of a task without schemas. */
const typeBox = () => require('./schemas')

const TASKS = {
  ...APP_TASKS,
  ...LAYER_TASKS,
  ...REQUEST_TASKS,
  ...JOIN_TASKS,

  echo: ({ asynchronous }) => ({
    websocketHandler: {
      handleIn: asynchronous
        ? async ({ data }, _state, ws) => ws.push(data)
        : ({ data }, _state, ws) => ws.push(data)
    }
  }),

  json: ({ asynchronous }) => ({
    schema: { websocket: { receive: typeBox().Say, send: typeBox().Say } },
    websocketHandler: {
      handleIn: asynchronous
        ? async (message, _state, ws) => ws.push(message)
        : (message, _state, ws) => ws.push(message)
    }
  }),

  largeJson () {
    const Tickets = buildTicketsSchema(typeBox().Type)
    return {
      schema: { websocket: { receive: Tickets, send: Tickets } },
      websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
    }
  },

  setUp: () => ({
    onRequest,
    schema: { querystring },
    websocketHandler: {
      init: ({ query }, ws) => ws.ok({ room: query.room, received: 0 }),
      handleIn: ({ data }, state, ws) => ws.push(data, { ...state, received: state.received + 1 })
    }
  }),

  idle: () => ({ websocketHandler: {} }),

  timer () {
    const text = sayMessage(0)
    return {
      websocketHandler: {
        init: (_request, ws) => { ws.postInterval(text, TIMER_INTERVAL_MS) },
        handleInfo: (message, _state, ws) => ws.push(message)
      }
    }
  },

  snapshot () {
    const snapshot = buildSnapshot()
    return {
      websocketHandler: {
        handleIn: ({ data }, _state, ws) => ws.push(data === SNAPSHOT_REQUEST ? snapshot : data)
      }
    }
  },

  fanOut: ({ app }) => ({
    websocketHandler: buildFanOut((text) => app.websock.broadcast('all', text))
  }),

  publish: ({ app }) => ({
    websocketHandler: {
      ...buildFanOut((text) => app.websock.publish('all', text)),
      handleInfo: (message, _state, ws) => ws.push(message)
    }
  }),

  across ({ app, role }) {
    const { init, handleIn } = buildFanOut((text) => app.websock.broadcast('all', text))
    return { websocketHandler: role === 'receives' ? { init } : { handleIn } }
  },

  plain: ({ app }) => ({
    schema: { websocket: { send: typeBox().Say } },
    websocketHandler: buildFanOut(() => app.websock.broadcast('all', JSON.parse(sayMessage(0))))
  }),

  kept ({ app, topic }) {
    const all = topic('all', { keep: { messages: 100, ms: 60_000 } })
    const { handleIn } = buildFanOut(() => {
      void app.websock.broadcast(all, JSON.parse(sayMessage(0)))
    })
    return {
      schema: { websocket: { send: typeBox().Say } },
      websocketHandler: { init: async (_request, ws) => { await ws.follow(all) }, handleIn }
    }
  },

  replay ({ app, topic }) {
    const all = topic('all', { keep: { messages: 100, ms: 3_600_000 } })
    let since
    app.addHook('onReady', async () => {
      since = await app.websock.broadcast(all, JSON.parse(sayMessage(0)))
      for (let number = 0; number < 100; number++) {
        await app.websock.broadcast(all, JSON.parse(sayMessage(number)))
      }
    })
    return {
      schema: { websocket: { send: typeBox().Say } },
      websocketHandler: {
        handleIn: async (_trigger, _state, ws) => { await ws.follow(all, since) }
      }
    }
  },

  drops ({ app, commands, role, topic }) {
    const all = topic('all', { keep: { messages: 1000, ms: 120_000 } })
    const publish = (message) => { void app.websock.broadcast(all, message) }
    publishNumbered({ commands, role, publish, close: () => app.close() })
    return {
      schema: { querystring: typeBox().Since, websocket: { send: typeBox().Say } },
      websocketHandler: {
        async init ({ query: { since } }, ws) {
          await ws.follow(all, since, { last: since === '' ? 0 : 100 })
        }
      }
    }
  },

  keep ({ app, commands, topic }) {
    const keep = { messages: MESSAGES_PER_TOPIC, ms: 3_600_000 }
    commands.keep = async () => {
      for (let name = 0; name < KEPT_TOPICS; name++) {
        const kept = topic(`topic ${name}`, { keep })
        for (let number = 0; number < MESSAGES_PER_TOPIC; number++) {
          await app.websock.broadcast(kept, JSON.parse(sayMessage(number)))
        }
      }
      return KEPT_TOPICS * MESSAGES_PER_TOPIC
    }
    return { schema: { websocket: { send: typeBox().Say } }, websocketHandler: {} }
  },

  subscribe ({ commands }) {
    const connections = new Map()
    commands.subscribe = () =>
      subscribeEach(connections.values(), (ws, topic) => ws.subscribe(topic))
    return {
      websocketHandler: {
        init: (_request, ws) => { connections.set(ws.id, ws) },
        terminate: (_reason, _state, ws) => { connections.delete(ws.id) }
      }
    }
  }
}

function buildFanOut (broadcast) {
  const text = sayMessage(0)
  return {
    init: (_request, { subscribe }) => subscribe('all'),
    handleIn ({ data }) {
      for (let left = readTrigger(data); left > 0; left--) broadcast(text)
    }
  }
}

module.exports = { createEngine, start }
