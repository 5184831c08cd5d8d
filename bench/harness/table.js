'use strict'

const { cpuShare } = require('./control')
const { busyCores, readMachineUsage } = require('./machine-usage')
const { measurePairs } = require('./pairs')
const { measureInTurn, measureLaunches, withServers } = require('./rounds')

const WARM_UP_CONNECTIONS = 1000

/**
 * Measures one table. It starts a server for each row, applies the load to each in alternating
 * slices, and repeats that with new processes.
 *
 * `ask(row, target)` returns the load generator's command and its argument. With `keepOpen: false`
 * a row's connections are open only during its own slice, for tables that would otherwise need too
 * many. With `isCpu` the value is the server's CPU time per message in µs, which other processes
 * affect less than throughput. `warmUpMs` overrides the length of the unmeasured first slice.
 * A warm-up by CPU time also lasts for at least `warmUpOperations` operations.
 * `prepare(row)` runs when the connections of a row have opened.
 *
 * `isSideBySide` is for CPU time that includes long garbage collections. All rows then run at once,
 * a slice includes a collection that outlasts it, and the slices of a launch are pooled.
 */
function measureTable (options) {
  const { launches = options.mode.launches } = options
  return measurePairs(options.rows, options.mode.against, (rows) =>
    measureLaunches(launches, () => measureRows({ ...options, rows }))
  )
}

function measureRows ({
  load,
  mode,
  rows,
  ask,
  prepare,
  connections = 0,
  keepOpen = true,
  rounds = mode.rounds,
  isCpu = false,
  isSideBySide = false,
  sliceMs = mode.sliceMs,
  warmUpMs = Math.max(mode.firstSliceMs, sliceMs),
  warmUpOperations = 0
}) {
  return withServers(rows, async (serverOf) => {
    const open = async (row, count) => {
      const { target } = await serverOf(row)
      if (count > 0) await load.ask('open', { group: row.name, target, count })
      await prepare?.(row)
    }
    const close = async (row) => {
      await load.ask('close', { group: row.name })
      await (await serverOf(row)).waitUntilIdle()
    }
    const runSlice = async (row, measureMs = sliceMs) => {
      const server = await serverOf(row)
      const [command, argument] = ask(row, server.target)
      const before = [await server.usage(), readMachineUsage()]
      const result = await load.ask(command, {
        group: row.name,
        ...argument,
        times: { warmMs: mode.warmMs, measureMs }
      })
      const after = await server.usage()
      const serverCpu = cpuShare(before[0], after)
      const busy = busyCores(before[1], readMachineUsage())
      const settled = isSideBySide ? await server.waitUntilIdle() : after
      return {
        ...result,
        value: isCpu ? cpuPerOperation(before[0], settled, result) : result.value,
        serverCpu,
        othersCpu: busy && Math.max(0, busy - serverCpu - result.loadCpu)
      }
    }
    const warmUp = async (row) => {
      if (mode.warmUpCpuMs === undefined) return runSlice(row, warmUpMs)
      // By CPU time, so that a busy machine does not leave the code of a server unoptimized.
      const server = await serverOf(row)
      const end = (await server.usage()).cpuMicroseconds + mode.warmUpCpuMs * 1000
      let operations = 0
      while (operations < warmUpOperations || (await server.usage()).cpuMicroseconds < end) {
        operations += (await runSlice(row)).total
      }
    }
    const runAlone = async (row, count) => {
      await open(row, count)
      await (await serverOf(row)).waitUntilIdle()
      const result = await runSlice(row)
      await close(row)
      return result
    }
    try {
      return await measureInTurn({
        rows,
        rounds,
        isSideBySide,
        // The unmeasured first slice lets the JIT compilers of server and load generator finish.
        open: async (row) => {
          if (!keepOpen) return runAlone(row, Math.min(connections, WARM_UP_CONNECTIONS))
          await open(row, connections)
          await warmUp(row)
        },
        measure: (row) => keepOpen ? runSlice(row) : runAlone(row, connections)
      })
    } finally {
      for (const { name } of rows) await load.ask('close', { group: name })
    }
  })
}

/** In µs. A load reports either the `total` of its operations, or their rate as its `value`. */
function cpuPerOperation (before, after, { total, value }) {
  if (total === undefined) return cpuShare(before, after) / value * 1e6
  return (after.cpuMicroseconds - before.cpuMicroseconds) / total
}

module.exports = { measureTable }
