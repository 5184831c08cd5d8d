'use strict'

const { createRequire } = require('node:module')
const { join } = require('node:path')
const { sayMessage } = require('../load/messages')
const { TIMER_INTERVAL_MS, countOrdered } = require('./by-hand')
const { onRequest, querystring } = require('./set-up')
const { KEPT_IN_EACH, KEPT_TOPICS, publishNumbered, subscribeEach } = require('./topics')

// What this package is built and tested with, and not the peers' copies.
const { Type } = createRequire(join(__dirname, '../../package.json'))('typebox')

/** This package, as its README says. */
async function start (
  { task, asynchronous = false, plugin = {}, role, checkout = join(__dirname, '../..'), ...broker },
  commands
) {
  const requireOfOurs = createRequire(join(checkout, 'package.json'))
  const Fastify = requireOfOurs('fastify')
  const websock = requireOfOurs('fastify-websock')
  const app = Fastify()
  app.decorateRequest('user', '')
  await app.register(
    websock,
    { ...plugin, ...createEngine(requireOfOurs, broker) }
  )
  const { topic } = requireOfOurs('fastify-websock')
  app.get('/ws', TASKS[task]({ app, asynchronous, commands, role, topic, requireOfOurs }))
  await app.listen({ host: '127.0.0.1', port: 0, backlog: 4096 })
  // An older checkout has no such function.
  await app.websock.engineReady?.()
  if (role === 'receives') {
    app.websock.subscribe('all', {})
    await app.websock.subscriptionReady('all')
  }
  return app.server.address().port
}

/** Returns the option `engine`, if there is one. */
function createEngine (
  requireOfOurs, { redisPort, redisPath, group, hasDatabase, postgresUrl, schema, pollMs }
) {
  if (postgresUrl !== undefined) {
    const { Pool } = requireOfOurs('pg')
    const { postgresEngine } = requireOfOurs('./dist/engines/postgres-engine.js')
    const pool = new Pool({ connectionString: postgresUrl })
    return { engine: postgresEngine(pool, { schema, pollMs }) }
  }
  if (group !== undefined) {
    const { localEngine } = requireOfOurs('./dist/engines/local-engine.js')
    const options = hasDatabase ? [{ Database: require('node:sqlite').DatabaseSync }] : []
    return { engine: localEngine(group, ...options) }
  }
  if (redisPort === undefined && redisPath === undefined) return {}
  const { createClient } = requireOfOurs('redis')
  const { redisEngine } = requireOfOurs('./dist/engines/redis-engine.js')
  const socket = redisPath ? { path: redisPath } : { host: '127.0.0.1', port: redisPort }
  return { engine: redisEngine(createClient({ socket }).on('error', () => {})) }
}

const Say = Type.Object({ type: Type.Literal('say'), id: Type.Integer(), text: Type.String() })

const TASKS = {
  echo: ({ asynchronous }) => ({
    websocketHandler: {
      handleIn: asynchronous
        ? async ({ data }, _state, ws) => ws.push(data)
        : ({ data }, _state, ws) => ws.push(data)
    }
  }),

  json: ({ asynchronous }) => ({
    schema: { websocket: { receive: Say, send: Say } },
    websocketHandler: {
      handleIn: asynchronous
        ? async (message, _state, ws) => ws.push(message)
        : (message, _state, ws) => ws.push(message)
    }
  }),

  requests ({ app, requireOfOurs }) {
    const { Order, Receipt, z } = require('./request')
    const { serializerCompiler, validatorCompiler } = requireOfOurs('fastify-type-provider-zod')
    app.setValidatorCompiler(validatorCompiler)
    app.setSerializerCompiler(serializerCompiler)
    return buildRequestRoute(Order.extend({ event: z.literal('buy') }), Receipt)
  },

  typeBoxRequests: () => buildRequestRoute(
    Type.Object({
      event: Type.Literal('buy'),
      item: Type.String({ maxLength: 64 }),
      quantity: Type.Integer({ minimum: 1 })
    }),
    Type.Object({ item: Type.String(), total: Type.Integer() })
  ),

  setUp: () => ({
    onRequest,
    schema: { querystring },
    websocketHandler: {
      init: ({ query }, ws) => ws.ok({ room: query.room, said: 0 }),
      handleIn: ({ data }, state, ws) => ws.push(data, { ...state, said: state.said + 1 })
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
    schema: { websocket: { send: Say } },
    websocketHandler: buildFanOut(() => app.websock.broadcast('all', JSON.parse(sayMessage(0))))
  }),

  kept ({ app, topic }) {
    const all = topic('all', { keep: { messages: 100, ms: 60_000 } })
    const { handleIn } = buildFanOut(() => {
      void app.websock.broadcast(all, JSON.parse(sayMessage(0)))
    })
    return {
      schema: { websocket: { send: Say } },
      websocketHandler: { init: async (_request, ws) => { await ws.follow(all) }, handleIn }
    }
  },

  joins ({ app, topic }) {
    const all = topic('all', { keep: { messages: 100, ms: 60_000 } })
    const receive = Type.Union([
      Type.Object({ event: Type.Literal('open') }),
      Type.Object({ event: Type.Literal('go'), count: Type.Integer() })
    ])
    const event = {
      async open ({ since }, _state, ws) {
        await ws.follow(all, since)
        return ws.reply()
      },
      go ({ count }) {
        for (let left = count; left > 0; left--) {
          void app.websock.broadcast(all, JSON.parse(sayMessage(0)))
        }
      }
    }
    return {
      schema: { websocket: { receive, send: Say, joins: { open: Type.Null() } } },
      websocketHandler: { on: { event } }
    }
  },

  comeBack ({ app, topic }) {
    const all = topic('all', { keep: { messages: 100, ms: 3_600_000 } })
    let since
    app.addHook('onReady', async () => {
      since = await app.websock.broadcast(all, JSON.parse(sayMessage(0)))
      for (let number = 0; number < 100; number++) {
        await app.websock.broadcast(all, JSON.parse(sayMessage(number)))
      }
    })
    return {
      schema: { websocket: { send: Say } },
      websocketHandler: { handleIn: async (_order, _state, ws) => { await ws.follow(all, since) } }
    }
  },

  drops ({ app, commands, role, topic }) {
    const all = topic('all', { keep: { messages: 1000, ms: 120_000 } })
    const publish = (message) => { void app.websock.broadcast(all, message) }
    publishNumbered({ commands, role, publish, close: () => app.close() })
    return {
      schema: { querystring: Type.Object({ since: Type.String() }), websocket: { send: Say } },
      websocketHandler: {
        async init ({ query: { since } }, ws) {
          await ws.follow(all, since, { last: since === '' ? 0 : 100 })
        }
      }
    }
  },

  keep ({ app, commands, topic }) {
    const keep = { messages: KEPT_IN_EACH, ms: 3_600_000 }
    commands.keep = async () => {
      for (let name = 0; name < KEPT_TOPICS; name++) {
        const kept = topic(`topic ${name}`, { keep })
        for (let number = 0; number < KEPT_IN_EACH; number++) {
          await app.websock.broadcast(kept, JSON.parse(sayMessage(number)))
        }
      }
      return KEPT_TOPICS * KEPT_IN_EACH
    }
    return { schema: { websocket: { send: Say } }, websocketHandler: {} }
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

function buildRequestRoute (receive, receipt) {
  const { buy } = require('./request')
  return {
    schema: { websocket: { receive, replies: { buy: receipt } } },
    websocketHandler: {
      on: { event: { buy: async (order, _state, ws) => ws.reply(await buy(order)) } }
    }
  }
}

function buildFanOut (tellAll) {
  const text = sayMessage(0)
  return {
    init: (_request, { subscribe }) => subscribe('all'),
    handleIn ({ data }) {
      for (let left = countOrdered(data); left > 0; left--) tellAll(text)
    }
  }
}

module.exports = { createEngine, start }
