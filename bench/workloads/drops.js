'use strict'

const { setTimeout: delay } = require('node:timers/promises')
const { measureInTurn } = require('../harness/rounds')
const { startServer } = require('../harness/server')
const { measureTable } = require('../harness/table')
const { DEPLOY_ROWS, DROPS_ROWS } = require('./rows')

/** The time after which every client has received a message. */
const SETTLED_MS = 2000

/** Recovery from repeated disconnections, and from a deployment that replaces the process. */
module.exports = {
  name: 'drops',
  groups: [],
  async * run (context) {
    const { load, mode } = context
    const { clients, connectedMs, offlineMs, warmUpMs, sliceMs } = mode.drops
    const count = clients.toLocaleString('en')
    yield {
      name: 'drops',
      title: `${count} clients of one topic, two messages per second, each client offline for ` +
        `${offlineMs / 1000} s after every ${connectedMs / 1000} s: CPU time per message`,
      unit: 'CPU µs',
      better: 'lower',
      columns: [
        { name: 'missed, %', key: 'missedPercent' },
        { name: 'recovery, p50 ms', key: 'p50' },
        { name: 'p99 ms', key: 'p99' }
      ],
      ...(await measureTable({
        ...context,
        rows: DROPS_ROWS,
        launches: 1,
        rounds: 1,
        isCpu: true,
        warmUpMs,
        sliceMs,
        ask: (_row, target) => ['drops', { target, clients, connectedMs, offlineMs }]
      }))
    }
    yield {
      name: 'deploy',
      title: `Replacing the process of ${count} clients while one in ten is offline: ` +
        'time until all have recovered',
      unit: 'ms',
      better: 'lower',
      columns: [{ name: 'missed messages', key: 'missed' }],
      ...(await measureInTurn({
        rows: DEPLOY_ROWS,
        rounds: mode.freshRounds,
        open: () => {},
        measure: (row) => replaceServer(load, row, mode.drops)
      }))
    }
  }
}

/** Starts two servers, and moves the clients from the first to the second. */
async function replaceServer (load, row, { clients, offlineMs }) {
  const servers = [await startServer(row)]
  try {
    servers.push(await startServer({ ...row, options: { ...row.options, role: 'next' } }))
    const [old, next] = servers
    await load.ask('subscribe', { target: old.target, clients })
    await delay(SETTLED_MS)
    const [result] = await Promise.all([
      load.ask('deploy', { target: next.target, offlineMs }),
      delay(offlineMs / 2).then(() => old.replaceBy(next))
    ])
    return result
  } finally {
    for (const server of servers) await server.stop()
  }
}
