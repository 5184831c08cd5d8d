'use strict'

const { once } = require('node:events')
const { setTimeout: delay } = require('node:timers/promises')
const { startPostgres } = require('../harness/postgres')
const { measureInTurn, withServers } = require('../harness/rounds')
const { percentile } = require('../harness/statistics')
const { measureTable } = require('../harness/table')
const { sayMessage } = require('../load/messages')

const RECEIVERS = 10
const BURST = 64
const COMMITS_PER_ROUND = 50
/** The pause between two commits is random, so that they fall on all phases of the polling. */
const MAX_PAUSE_MS = 50

const ACROSS = { nodes: [{ role: 'publishes' }, { role: 'receives' }], options: { task: 'across' } }
const SOCKET_IO = { ...ACROSS, server: 'socket.io', socketIo: true, payload: 'event' }
const BURST_ROWS = [
  { ...SOCKET_IO, name: 'socket.io, PostgreSQL adapter' },
  { ...SOCKET_IO, name: 'socket.io, PostgreSQL adapter, again (A/A)', noise: true },
  {
    ...ACROSS,
    name: 'ours',
    server: 'ours',
    // A ping would arrive among the messages that the load compares.
    options: { task: 'across', plugin: { heartbeatIntervalMs: 600_000 } }
  }
]

const KEPT = { server: 'ours', nodes: [{}, {}], options: { task: 'kept' } }
const COMMIT_ROWS = [
  { ...KEPT, name: 'ours' },
  { ...KEPT, name: 'ours, again (A/A)', noise: true },
  { ...KEPT, name: 'ours, pollMs 10', options: { task: 'kept', pollMs: 10 } }
]

/** Two nodes over PostgreSQL: bursts on a plain topic, and broadcasts inside transactions. */
module.exports = {
  name: 'postgres',
  groups: [],
  async * run (context) {
    const postgres = await startPostgres()
    try {
      yield {
        name: 'postgres',
        title: `Across two nodes over PostgreSQL: bursts of ${BURST}, to ${RECEIVERS} receivers`,
        unit: 'messages/s',
        better: 'higher',
        ...await measureTable({
          ...context,
          rows: withDatabase(BURST_ROWS, postgres.url, 'burst'),
          connections: RECEIVERS,
          sliceMs: context.mode.quietSliceMs,
          ask: ({ socketIo = false }) => ['across', { socketIo, count: BURST }]
        })
      }
      yield {
        name: 'postgres, commit to client',
        title: 'From sending COMMIT until a client has the broadcast, with two nodes',
        unit: 'median ms',
        better: 'lower',
        columns: [{ name: 'p90 ms', key: 'p90' }],
        ...await measureCommits(withDatabase(COMMIT_ROWS, postgres.url, 'commit'), context.mode)
      }
    } finally {
      await postgres.stop()
    }
  }
}

/** Gives each row its own schema or channel, so that it does not receive the others' messages. */
function withDatabase (rows, postgresUrl, prefix) {
  return rows.map((row, index) =>
    ({ ...row, options: { ...row.options, postgresUrl, schema: `${prefix}_${index}` } }))
}

function measureCommits (rows, { rounds, quick }) {
  return withServers(rows, (serverOf) => {
    const measure = async (row) =>
      timeCommits(row.options, (await serverOf(row)).target, quick ? 10 : COMMITS_PER_ROUND)
    return measureInTurn({ rows, rounds, open: measure, measure })
  })
}

/** Commits one broadcast at a time, and measures until a client of the server receives it. */
async function timeCommits ({ postgresUrl, schema }, { port, path }, count) {
  // Loaded here, because the first run of the benchmarks installs them after loading this file.
  const { Client } = require('pg')
  const { WebSocket } = require('ws')
  const database = new Client(postgresUrl)
  await database.connect()
  const socket = new WebSocket(`ws://127.0.0.1:${port}${path}`)
  const times = []
  try {
    await once(socket, 'open')
    // The server answers a message only after `init`, which has subscribed the client by then.
    socket.send('go 1')
    await once(socket, 'message')
    while (times.length < count) {
      await delay(Math.random() * MAX_PAUSE_MS)
      await database.query('BEGIN')
      await database.query(`SELECT ${schema}.broadcast('all', $1, 100, 60000)`, [sayMessage(0)])
      const startedAt = performance.now()
      const received = once(socket, 'message', { signal: AbortSignal.timeout(10_000) })
      await Promise.all([database.query('COMMIT'), received])
      times.push(performance.now() - startedAt)
    }
  } finally {
    socket.terminate()
    await database.end()
  }
  times.sort((a, b) => a - b)
  return { value: percentile(times, 0.5), more: { p90: percentile(times, 0.9) } }
}
