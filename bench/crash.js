'use strict'

/*
 * Times the reload after another node's crash. Run `node bench/crash.js [VIEWS...]`.
 *
 * This process is the surviving node, and a child process has the clients. The README of this
 * folder explains the columns.
 */

const { fork } = require('node:child_process')
const { once } = require('node:events')
const { monitorEventLoopDelay } = require('node:perf_hooks')
const { setTimeout: delay } = require('node:timers/promises')
const Fastify = require('fastify')
const { connect, createApi, joinRoom } = require('../src/client/index.ts')
const { createProcedure, typed, websock } = require('../src/index.ts')
const { findInternals } = require('../src/server/plugin/plugin.ts')
const { MemoryNetwork } = require('../src/testing/engines/index.ts')

const SIZES = [300, 3_000, 30_000]
const VIEWS_PER_CONNECTION = 10
const TOPICS = 100
const QUERY_MS = 50
const TIMEOUT_MS = 600_000

async function main () {
  const sizes = process.argv.length > 2 ? process.argv.slice(2).map(Number) : SIZES
  console.log('| Views | Round, s | Peak loads per second | Peak pending loads | ' +
    'Planning, CPU ms | Longest block, ms |')
  console.log('| --- | --- | --- | --- | --- | --- |')
  for (const views of sizes) {
    const row = await measure(views)
    console.log(`| ${row.map((figure) => figure.toLocaleString('en-US')).join(' | ')} |`)
  }
}

async function measure (views) {
  const network = new MemoryNetwork()
  const database = new Database()
  const survivor = await startNode(network.createEngine(), database)
  const engine = network.createEngine()
  const crashing = await startNode(engine, database)
  const { port } = survivor.server.address()
  const clients = fork(__filename, ['--clients', port, views])
  const exited = once(clients, 'exit')
  try {
    await until(() => database.finished >= views)
    const planningMs = timePlanning(survivor)
    network.goDown(engine)
    // The garbage of the first joins is not the round's.
    await delay(10_000)
    database.reset()
    const blocks = monitorEventLoopDelay({ resolution: 1 })
    blocks.enable()
    await until(() => database.finished >= views)
    blocks.disable()
    const { startedAt, peakPerSecond, peakPending } = database
    const roundSeconds = (startedAt.at(-1) - startedAt[0]) / 1000
    const figures = [roundSeconds, peakPerSecond, peakPending, planningMs(), blocks.max / 1e6]
    return [views, ...figures.map((figure) => Math.round(figure * 10) / 10)]
  } finally {
    clients.kill()
    await exited
    await Promise.all([survivor.close(), crashing.close()])
  }
}

/** Takes QUERY_MS for each load, however many are pending. */
class Database {
  constructor () { this.reset() }

  reset () {
    Object.assign(this, { startedAt: [], finished: 0, peakPending: 0 })
  }

  async load () {
    this.startedAt.push(performance.now())
    this.peakPending = Math.max(this.peakPending, this.startedAt.length - this.finished)
    await delay(QUERY_MS)
    this.finished++
    return { price: 1 }
  }

  get peakPerSecond () {
    let first = 0
    return this.startedAt.reduce((peak, at, index) => {
      while (at - this.startedAt[first] >= 1000) first++
      return Math.max(peak, index - first + 1)
    }, 0)
  }
}

async function startNode (engine, database) {
  const watch = createProcedure().join({
    input: typed(),
    message: typed(),
    concurrent: true,
    reloadAfterCrash: true,
    async handler (topic, call) {
      await call.subscribe(topic)
      return database.load()
    }
  })
  const app = Fastify()
  await app.register(websock, { engine })
  app.get('/', { websocketHandler: { procedures: { watch } } })
  await app.listen({ port: 0, host: '127.0.0.1' })
  await app.websock.engineReady()
  return app
}

/** Returns a function that returns the CPU time of the longest slice of the planning. */
function timePlanning (app) {
  const { suspicions } = findInternals(app).topics.losses
  const { planRound } = suspicions
  let longestMs = 0
  suspicions.planRound = function * (since) {
    const planning = planRound.call(suspicions, since)
    for (;;) {
      const from = process.threadCpuUsage()
      const { done, value } = planning.next()
      const { user, system } = process.threadCpuUsage(from)
      longestMs = Math.max(longestMs, (user + system) / 1000)
      if (done) return value
      yield
    }
  }
  return () => longestMs
}

async function until (condition) {
  const deadline = performance.now() + TIMEOUT_MS
  while (!condition()) {
    if (performance.now() > deadline) throw new Error(`Not within ${TIMEOUT_MS} ms: ${condition}`)
    await delay(100)
  }
}

/** Runs in the child process. Opens one connection at a time, to stay within the backlog. */
async function runClients (port, views) {
  process.on('disconnect', () => process.exit())
  let api
  for (let view = 0; view < views; view++) {
    if (view % VIEWS_PER_CONNECTION === 0) {
      const client = connect(`ws://127.0.0.1:${port}`)
      await new Promise((resolve) => {
        client.subscribe(({ status }) => { if (status === 'open') resolve() })
      })
      api = createApi(client)
    }
    joinRoom(api.watch, `topic ${view % TOPICS}`, {})
  }
}

if (process.argv[2] === '--clients') runClients(...process.argv.slice(3).map(Number))
else main()
