'use strict'

const { createServer } = require('node:http')
const { setTimeout: delay } = require('node:timers/promises')
const { Server } = require('socket.io')
const { sayMessage } = require('../load/messages')
const { publishNumbered, subscribeEach } = require('./topics')

/** socket.io with one transport. Only the `requests` task validates messages. */
async function start (
  { task, redisPort, redisPath, redisPrefix, postgresUrl, schema, role, transport },
  commands
) {
  const server = createServer()
  // The load generator compares every byte, so no ping may arrive during a run.
  const io = new Server(server, {
    transports: [transport ?? 'websocket'],
    pingInterval: 600_000,
    serveClient: false,
    ...(task === 'drops' && { connectionStateRecovery: {} })
  })
  if (redisPort !== undefined) await useRedis(io, redisPort, redisPrefix)
  if (redisPath !== undefined) io.adapter(require('@socket.io/cluster-adapter').createAdapter())
  if (postgresUrl !== undefined) await usePostgres(io, postgresUrl, schema)
  io.on('connection', TASKS[task](io, commands, role))
  await new Promise((resolve) => server.listen(0, '127.0.0.1', 4096, resolve))
  return server.address().port
}

/** Resolves when the adapter has subscribed. */
async function useRedis (io, port, key) {
  const { createAdapter } = require('@socket.io/redis-adapter')
  const { createClient } = require('redis')
  const publisher = createClient({ socket: { host: '127.0.0.1', port } }).on('error', () => {})
  const subscriber = publisher.duplicate().on('error', () => {})
  await Promise.all([publisher.connect(), subscriber.connect()])
  io.adapter(createAdapter(publisher, subscriber, { key }))
  await subscriber.ping()
}

/** Resolves when the adapter listens, which it does not report itself. */
async function usePostgres (io, connectionString, channelPrefix) {
  const { createAdapter } = require('@socket.io/postgres-adapter')
  const { Pool } = require('pg')
  const name = `socket.io ${process.pid}`
  const pool = new Pool({ connectionString, application_name: name })
  io.adapter(createAdapter(pool, { channelPrefix }))
  const findListener = `SELECT FROM pg_stat_activity
    WHERE application_name = $1 AND state = 'idle' AND query LIKE 'LISTEN%'`
  while ((await pool.query(findListener, [name])).rowCount === 0) await delay(10)
}

const TASKS = {
  json: () => (socket) => {
    socket.on('m', (message) => socket.emit('m', message))
  },

  requests () {
    const { Order, Receipt, buy } = require('./request')
    return (socket) => {
      socket.on('buy', async (message, acknowledge) => {
        const order = Order.safeParse(message)
        if (!order.success) return acknowledge({ error: order.error.message })
        acknowledge(Receipt.parse(await buy(order.data)))
      })
    }
  },

  fanOut (io) {
    const message = JSON.parse(sayMessage(0))
    return (socket) => {
      socket.on('go', (count) => {
        for (let left = count; left > 0; left--) io.emit('m', message)
      })
    }
  },

  across (io, _commands, role) {
    const message = JSON.parse(sayMessage(0))
    return (socket) => {
      if (role === 'receives') return socket.join('all')
      socket.on('go', (count) => {
        for (let left = count; left > 0; left--) io.to('all').emit('m', message)
      })
    }
  },

  drops (io, commands, role) {
    const publish = (message) => io.emit('m', message)
    publishNumbered({ commands, role, publish, close: () => io.close() })
    return () => {}
  },

  subscribe (io, commands) {
    commands.subscribe = () =>
      subscribeEach(io.sockets.sockets.values(), (socket, topic) => {
        void socket.join(topic)
      })
    return () => {}
  }
}

module.exports = { start }
