'use strict'

const { measurePairs } = require('../harness/pairs')
const { startRedis } = require('../harness/redis')
const { measureInTurn } = require('../harness/rounds')
const { startServer } = require('../harness/server')
const { JOINS_PER_CLIENT, countRooms } = require('../load/rooms')
const { REJOIN_ROWS } = require('./rows')

const TABLES = [
  { name: 'rejoin', cpuShare: 1, cpu: 'one core' },
  { name: 'rejoin, throttled', cpuShare: 0.25, cpu: 'a quarter of a core' }
]

/** A deployment: clients reconnect to a new node, and rejoin rooms with history and presence. */
module.exports = {
  name: 'rejoin',
  groups: [],
  async * run ({ load, mode }) {
    const clients = mode.openConnections
    for (const { name, cpuShare, cpu } of TABLES) {
      const measure = (row) => deploy({ load, row, clients, cpuShare })
      yield {
        name,
        title: `${clients.toLocaleString('en')} clients rejoin ${JOINS_PER_CLIENT} rooms each on ` +
          `a new node with ${cpu}, over Redis: time until all have recovered`,
        unit: 'ms',
        better: 'lower',
        columns: [
          { name: 'CPU µs per client', key: 'cpuPerClient' },
          { name: 'failed joins', key: 'joins' },
          { name: 'failed connections', key: 'connections' }
        ],
        ...await measurePairs(REJOIN_ROWS, mode.against, (rows) =>
          measureInTurn({ rows, rounds: mode.freshRounds, open: () => {}, measure }))
      }
    }
  }
}

async function deploy ({ load, row, clients, cpuShare }) {
  const redis = await startRedis()
  const servers = []
  const start = async () => {
    const options = { ...row.options, redisPort: redis.port, redisPrefix: 'rejoin:' }
    servers.push(await startServer({ ...row, options }))
    return servers.at(-1)
  }
  try {
    const old = await start()
    const positions = await old.fillRooms(countRooms(clients))
    await old.stop()

    const next = await start()
    const before = await next.usage()
    if (cpuShare < 1) next.throttle(cpuShare)
    const { value, failures } = await load.ask('rejoin', {
      group: row.name, target: next.target, clients, positions
    })
    const after = await next.usage()
    const cpuPerClient = (after.cpuMicroseconds - before.cpuMicroseconds) / clients
    return { value, more: { cpuPerClient, ...failures } }
  } finally {
    await load.ask('close', { group: row.name })
    for (const server of servers) await server.stop()
    await redis.stop()
  }
}
