'use strict'

/*
 * Measures the CPU time of building the AsyncAPI document of the example's routes, and exits with 1
 * if it is above the limit. Run `npm run build && npm run build:example`, then
 * `node bench/document.js`.
 */

const Fastify = require('fastify')
const websock = require('..')
const { buildDocument } = require('../dist/asyncapi/document.js')
const { findInternals } = require('../dist/server/plugin/plugin.js')
const { answer } = require('../example/dist/answer/answer.js')
const { chat } = require('../example/dist/chat/chat.js')
const { connectionTimer } = require('../example/dist/connection-timer/connection-timer.js')
const { echo } = require('../example/dist/echo.js')
const { gossip } = require('../example/dist/gossip/gossip.js')
const { stream } = require('../example/dist/stream.js')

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
