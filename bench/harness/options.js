'use strict'

const { parseArgs } = require('node:util')

const USAGE = `npm run bench -- [workload …] [options]

--short             fewer launches and shorter slices: a third of the time, with more noise
--quick             a smoke test with fewer connections, whose figures are not meaningful
--launches N        repeat each table N times with new processes, instead of as the mode says
--json              print one JSON document (npm run --silent bench -- --json)
--against CHECKOUT  compare this checkout with another built checkout, instead of other libraries

workloads and groups:`

/** The default mode. `freshRounds` applies where each measurement starts its own process. */
const FULL = {
  quick: false,
  launches: 5,
  rounds: 3,
  firstSliceMs: 1500,
  warmMs: 50,
  sliceMs: 300,
  setUpSliceMs: 300,
  quietSliceMs: 400,
  timerSliceMs: 3000,
  freshRounds: 3,
  openConnections: 10_000,
  idleConnections: [8000, 16_000],
  receivers: [1000, 10_000],
  // What differs for the `app` workloads.
  app: { launches: 3, warmUpCpuMs: 1200, warmMs: 20, sliceMs: 200, connections: 5000 },
  // Neighboring layers differ by little, so they take turns more often.
  layers: { launches: 3, rounds: 10, warmUpCpuMs: 1000, warmMs: 10, sliceMs: 80 },
  drops: { clients: 3000, connectedMs: 15_000, offlineMs: 2000, warmUpMs: 20_000, sliceMs: 45_000 }
}

/** The same workloads and connection counts as the default, with fewer repetitions. */
const SHORT = {
  ...FULL,
  launches: 3,
  rounds: 2,
  firstSliceMs: 900,
  warmMs: 30,
  sliceMs: 200,
  quietSliceMs: 300,
  timerSliceMs: 2000,
  freshRounds: 1,
  app: { ...FULL.app, launches: 1, rounds: 3 },
  layers: { ...FULL.layers, launches: 1 },
  // Long enough for every client to disconnect and recover once.
  drops: { ...FULL.drops, warmUpMs: 3000, sliceMs: 18_000 }
}

const QUICK = {
  quick: true,
  launches: 1,
  rounds: 3,
  firstSliceMs: 100,
  warmMs: 20,
  sliceMs: 100,
  setUpSliceMs: 300,
  quietSliceMs: 300,
  timerSliceMs: 1000,
  freshRounds: 1,
  openConnections: 2000,
  idleConnections: [1000, 2000],
  receivers: [1000],
  app: { connections: 1000 },
  drops: { clients: 200, connectedMs: 1500, offlineMs: 1000, warmUpMs: 1000, sliceMs: 3000 }
}

/** Returns the workloads and the mode. Throws the usage text for an unknown argument. */
function resolveOptions (parameters, workloads) {
  const usage = `${USAGE} ` +
    `${[...new Set(workloads.flatMap(({ name, groups }) => [name, ...groups]))].join(', ')}`
  let given
  try {
    given = parseArgs({
      args: parameters,
      allowPositionals: true,
      options: {
        short: { type: 'boolean' },
        quick: { type: 'boolean' },
        launches: { type: 'string' },
        json: { type: 'boolean' },
        against: { type: 'string' }
      }
    })
  } catch (error) {
    throw new Error(`${error.message}\n\n${usage}`)
  }
  const { values, positionals } = given
  const wanted = (name) =>
    workloads.filter((workload) => workload.name === name || workload.groups.includes(name))
  const unknown = positionals.find((name) => wanted(name).length === 0)
  if (unknown !== undefined) throw new Error(`unknown workload: ${unknown}\n\n${usage}`)
  return {
    workloads:
      positionals.length === 0
        ? workloads
        : workloads.filter((workload) =>
          positionals.some((name) => wanted(name).includes(workload))
        ),
    mode: { ...withLaunches(selectMode(values), values.launches), against: values.against },
    json: values.json ?? false
  }
}

function selectMode ({ quick, short }) {
  if (quick) return QUICK
  return short ? SHORT : FULL
}

function withLaunches (mode, given) {
  if (given === undefined) return mode
  if (!/^[1-9]\d*$/.test(given)) throw new Error(`--launches must be a positive integer: ${given}`)
  const launches = Number(given)
  return { ...mode, launches, app: { ...mode.app, launches }, layers: { ...mode.layers, launches } }
}

module.exports = { resolveOptions }
