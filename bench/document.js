'use strict'

/*
 * Measures the CPU time of building the AsyncAPI document of the example's routes, and exits with 1
 * if it is above the limit. Run `npm run build`, then `node bench/document.js`.
 */

const Fastify = require('fastify')
const { websock } = require('../src/index.ts')
const { buildDocument } = require('../src/asyncapi/document.ts')
const { findInternals } = require('../src/server/plugin/plugin.ts')
const { answer } = require('../example/answer/answer.ts')
const { chat } = require('../example/chat/chat.ts')
const { connectionTimer } = require('../example/connection-timer/connection-timer.ts')
const { echo } = require('../example/echo.ts')
const { gossip } = require('../example/gossip/gossip.ts')
const { stream } = require('../example/stream.ts')

const ROUNDS = 20
/** The limit for the fastest round. */
const MAX_MS = 10

async function main () {
  const app = Fastify()
  await app.register(websock)
  for (const routes of [connectionTimer, chat, echo, stream, answer]) await app.register(routes)
  await app.register(gossip, { games: [] })
  await app.ready()
  const { routes } = findInternals(app).onRoute
  const times = Array.from({ length: ROUNDS }, () => measure(() => buildDocument(routes, {})))
  await app.close()

  const best = Math.min(...times)
  console.log(`first ${times[0].toFixed(1)} ms, best ${best.toFixed(1)} ms, limit ${MAX_MS} ms`)
  if (best > MAX_MS) process.exitCode = 1
}

/** Returns the CPU time of an action, in ms. */
function measure (action) {
  const before = process.cpuUsage()
  action()
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1000
}

main()
