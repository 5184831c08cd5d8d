'use strict'

const { cpuShare } = require('../harness/control')
const { measureOpenConnections } = require('../harness/open-connections')
const { TIMER_ROWS } = require('./rows')

/** A timer per connection that sends a message every second: `ws.postInterval` or `setInterval`. */
module.exports = {
  name: 'timers',
  groups: [],
  async * run ({ load, mode }) {
    const measure = async ({ server, row, bytesPerConnection }) => {
      const before = await server.usage()
      const { messagesPerSecond, loadCpu } = await load.ask('stream', {
        group: row.name,
        times: { warmMs: 0, measureMs: mode.timerSliceMs }
      })
      const serverCpu = cpuShare(before, await server.usage())
      return {
        value: (serverCpu / messagesPerSecond) * 1e6,
        more: {
          rate: messagesPerSecond,
          rss: bytesPerConnection.rss / 1000,
          heap: bytesPerConnection.heap / 1000
        },
        serverCpu,
        loadCpu
      }
    }
    yield {
      name: 'timers',
      title: `CPU time per message, ${mode.openConnections.toLocaleString('en')} connections ` +
        'with a timer that sends every second',
      unit: 'CPU µs',
      better: 'lower',
      columns: [
        { name: 'messages/s', key: 'rate' },
        { name: 'RSS, kB', key: 'rss' },
        { name: 'heap, kB', key: 'heap' }
      ],
      ...(await measureOpenConnections({
        load,
        against: mode.against,
        rows: TIMER_ROWS,
        rounds: mode.freshRounds,
        connections: mode.openConnections,
        measure
      }))
    }
  }
}
