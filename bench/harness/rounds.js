'use strict'

const { describeFailure } = require('./missing-requirement')
const { median, spread } = require('./statistics')
const { startServer } = require('./server')

/** A process that uses this share of a core is considered saturated. */
const FULL_CORE = 0.9

/**
 * Measures the rows alternately for several rounds, and compares each with the first row of the
 * same round.
 *
 * Calls `open(row)` once and `measure(row)` once per round. A row that fails is reported in
 * `leftOut`. If the first row fails there is no baseline, so this function throws.
 *
 * With `isSideBySide`, the rows of a round run at once. A row's value is then the mean of all its
 * operations instead of the median of its slices, which would hide a cost that few slices have.
 * Each slice must report its `total`.
 */
async function measureInTurn ({ rows, rounds, open, measure, isSideBySide = false }) {
  const leftOut = []
  const present = []
  const attempt = async (row, action) => {
    try {
      return await action(row)
    } catch (error) {
      if (row === rows[0]) throw error
      leftOut.push(describeFailure(row.name, error))
      present.splice(present.indexOf(row), present.includes(row) ? 1 : 0)
    }
  }
  for (const row of rows) {
    if (await attempt(row, async () => { await open(row); return true })) present.push(row)
  }
  const slices = new Map(rows.map((row) => [row, []]))
  const addSlice = async (row) => {
    const slice = await attempt(row, measure)
    if (slice !== undefined) slices.get(row).push(slice)
    return slice
  }
  for (let round = 0; round < rounds; round++) {
    if (isSideBySide) excludeNeighbors(await Promise.all(present.map(addSlice)))
    else for (const row of [...present]) await addSlice(row)
  }
  const samplesOf = (row) => isSideBySide ? [pool(slices.get(row))] : slices.get(row)
  const baseline = samplesOf(rows[0])
  return {
    rows: present.map((row) => {
      const own = samplesOf(row)
      const ratios = own.map((slice, round) => slice.value / baseline[round].value)
      const { name, note, noise = false } = row
      return { ...summarize(own), ratio: spread(ratios), name, note, noise }
    }),
    leftOut,
    othersCpu: median([...slices.values()].flat().map((slice) => slice.othersCpu ?? 0))
  }
}

/**
 * Measures a table `launches` times. `measure` starts new processes each time.
 *
 * Two processes that run the same code differ in speed by more than two slices of one process do.
 * The reported ratio is therefore the median of the launches, and the spread is their range.
 */
async function measureLaunches (launches, measure) {
  const measured = []
  for (let launch = 0; launch < launches; launch++) measured.push(await measure())
  if (launches === 1) return measured[0]
  const leftOut = new Map(measured.flatMap((table) => table.leftOut).map((row) => [row.name, row]))
  return {
    rows: measured[0].rows.filter(({ name }) => !leftOut.has(name)).map((row) => {
      const own = measured.map(({ rows }) => rows.find(({ name }) => name === row.name))
      return { ...row, ...summarize(own), ratio: spread(own.map(({ ratio }) => ratio.median)) }
    }),
    leftOut: [...leftOut.values()],
    othersCpu: median(measured.map(({ othersCpu }) => othersCpu))
  }
}

/** Each slice of a round side by side has counted the other rows' servers as other processes. */
function excludeNeighbors (round) {
  const slices = round.filter((slice) => slice?.othersCpu !== undefined)
  const allServersCpu = slices.reduce((sum, { serverCpu }) => sum + serverCpu, 0)
  for (const slice of slices) {
    slice.othersCpu = Math.max(0, slice.othersCpu - (allServersCpu - slice.serverCpu))
  }
}

/** Merges slices whose value is a cost per operation into one. */
function pool (slices) {
  const sumOf = (read) => slices.reduce((sum, slice) => sum + read(slice), 0)
  const cost = sumOf(({ value, total }) => value * total)
  return { ...summarize(slices), value: cost / sumOf(({ total }) => total) }
}

/** Returns the medians of one row's slices or launches. */
function summarize (measured) {
  const medianOf = (read) =>
    measured.every((one) => read(one) !== undefined) ? median(measured.map(read)) : undefined
  const loadCpu = medianOf((one) => one.loadCpu)
  const serverCpu = medianOf((one) => one.serverCpu)
  const [{ latencyMicroseconds, more }] = measured
  return {
    value: medianOf((one) => one.value),
    latencyMicroseconds: latencyMicroseconds && {
      p50: medianOf((one) => one.latencyMicroseconds.p50),
      p99: medianOf((one) => one.latencyMicroseconds.p99)
    },
    serverCpu,
    loadCpu,
    loadWasLimit: loadCpu >= FULL_CORE && serverCpu < FULL_CORE,
    more: more &&
      Object.fromEntries(Object.keys(more).map((key) => [key, medianOf((one) => one.more[key])]))
  }
}

/** Starts a server for each row, calls `work(serverOf)`, and then stops the servers. */
async function withServers (rows, work) {
  const started = new Map(rows.map((row) => [row, startServer(row)]))
  // A startup error is thrown later, by `serverOf(row)`, so that it affects only that row.
  const settled = await Promise.allSettled(started.values())
  try {
    return await work((row) => started.get(row))
  } finally {
    await Promise.all(settled.map(({ value }) => value?.stop()))
  }
}

module.exports = { measureInTurn, measureLaunches, withServers }
