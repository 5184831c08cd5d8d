'use strict'

const { readFileSync } = require('node:fs')
const { cpus, platform } = require('node:os')

/** Returns the CPU ticks of all cores since boot. Undefined on systems other than Linux. */
function readMachineUsage () {
  if (platform() !== 'linux') return undefined
  // proc(5): user, nice, system, idle, iowait, irq, softirq, steal. Steal is the time that the
  // hypervisor gave to other guests.
  const ticks = readFileSync('/proc/stat', 'latin1')
    .split('\n', 1)[0]
    .trim()
    .split(/\s+/)
    .slice(1, 9)
    .map(Number)
  const all = ticks.reduce((sum, each) => sum + each, 0)
  return { all, busy: all - ticks[3] - ticks[4] }
}

/** Returns the average number of busy cores between two readings, across all processes. */
function busyCores (before, after) {
  if (before === undefined) return undefined
  return (after.busy - before.busy) / (after.all - before.all) * cpus().length
}

module.exports = { busyCores, readMachineUsage }
