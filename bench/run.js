'use strict'

const { stopAllChildren } = require('./harness/child')
const { installPeers } = require('./harness/install')
const { formatLayers } = require('./harness/layers')
const { describeMachine, formatMachine } = require('./harness/machine')
const { describeFailure } = require('./harness/missing-requirement')
const { resolveOptions } = require('./harness/options')
const { formatPage } = require('./harness/page')
const { startLoad } = require('./harness/server')
const { buildSummary, formatNoise, formatSummary } = require('./harness/summary')
const { formatTable } = require('./harness/tables')
const workloads = require('./workloads')

/**
 * `npm run bench`: runs the workloads in sequence and prints their results. The exit code is 1 if a
 * workload or a row has failed, and never depends on a figure.
 */
async function main () {
  const { workloads: chosen, mode, json } = resolveOptions(process.argv.slice(2), workloads)
  installPeers()
  const startedAt = performance.now()
  const machine = describeMachine()
  const print = json ? () => {} : console.log
  print(formatMachine(machine))

  const tables = []
  const unmeasured = []
  for (const workload of chosen) {
    try {
      for await (const table of runWorkload(workload, mode)) {
        tables.push(table)
        for (const row of table.leftOut) {
          unmeasured.push({ ...row, name: `${table.name}: ${row.name}` })
        }
        print(`\n${formatTable(table)}`)
      }
    } catch (error) {
      unmeasured.push(describeFailure(workload.name, error))
      console.error(`\n${workload.name} could not be measured: ${error.message}`)
    }
  }

  const failures = unmeasured.filter(({ isSkipped }) => !isSkipped)
  const summary = buildSummary(tables)
  const seconds = Math.round((performance.now() - startedAt) / 1000)
  if (json) {
    console.log(
      JSON.stringify({ machine, quick: mode.quick, seconds, tables, failures, summary }, null, 2)
    )
  }
  if (summary.length > 0) print(`\n${formatSummary(summary)}`)
  for (const section of [formatLayers(tables), formatPage(tables)]) {
    if (section !== '') print(`\n${section}`)
  }
  const measured = tables.filter(({ rows }) => rows.length > 0)
  if (measured.length > 0) print(`\n${formatNoise(measured)}`)
  print(`${seconds} s${mode.quick ? ' with --quick: a smoke test, not a measurement' : ''}`)
  // .ci/run repeats these lines in its report.
  for (const { name, reason } of failures) console.error(`# FAILED: bench ${name}: ${reason}`)
  if (failures.length > 0) process.exitCode = 1
}

async function * runWorkload (workload, mode) {
  const load = await startLoad()
  try {
    yield * workload.run({ load, mode })
  } finally {
    await load.stop()
  }
}

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, () => { void stopAllChildren().then(() => process.exit(1)) })
}

main().catch((error) => {
  console.error(error.message)
  process.exitCode = 1
}).finally(stopAllChildren)
