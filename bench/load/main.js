'use strict'

const { serveParent } = require('../harness/control')
const { measureScenario, watchRooms } = require('./app/exchanges')
const { measureReplay } = require('./replay')
const { closeClients, openClients } = require('./clients')
const { measureEcho } = require('./echo')
const { measureFanOut } = require('./fan-out')
const { buildBurst, buildClose, buildJsonTrigger, buildTrigger } = require('./messages')
const { measureQuiet } = require('./quiet')
const { buildPolledRequests, buildRequests } = require('./requests')
const { joinRooms, measureRejoin } = require('./rooms')
const { measureSetUp } = require('./set-up')
const { measureStall } = require('./stall')
const { measureStream } = require('./stream')
const { measureStreams } = require('./streams')
const { measureDeploy, measureDrops, openSubscribers } = require('./subscribers')

const FLOOD_BURST = 256

/** The open clients, by row name. */
const groups = new Map()
/** The clients of the server that `deploy` will replace. */
let subscribers

serveParent({
  async open ({ group, target, count }) {
    const open = groups.get(group) ?? []
    groups.set(group, open.concat(await openClients(target, count, open.length)))
  },
  close ({ group }) {
    closeClients(groups.get(group) ?? [])
    groups.delete(group)
  },
  scenario: ({ group, times, ...options }) => measureScenario(groups.get(group), options, times),
  watchRooms: ({ group, ...options }) => watchRooms(groups.get(group), options),
  echo: ({ group, payload, inFlight, times }) =>
    measureEcho(groups.get(group), buildBurst(payload, inFlight), times),
  requests: ({ group, protocol, inFlight, times }) =>
    measureEcho(groups.get(group), buildRequests(protocol, inFlight), times),
  polledRequests: ({ group, protocol, inFlight, times }) =>
    measureEcho(groups.get(group), buildPolledRequests(protocol, inFlight), times),
  streams: ({ group, times, ...stream }) => measureStreams(groups.get(group), stream, times),
  fanOut: ({ group, socketIo, count, times }) =>
    measureFanOut(groups.get(group), buildTrigger(socketIo, count), times),
  across: ({ group, socketIo, count, times }) =>
    measureFanOut(groups.get(group), buildTrigger(socketIo, count), times, true),
  kept: ({ group, count, times }) =>
    measureFanOut(groups.get(group), { ...buildTrigger(false, count), message: undefined }, times),
  joined: ({ group, count, times }) =>
    measureFanOut(groups.get(group), buildJsonTrigger(count), times),
  joinRooms: ({ group }) => joinRooms(groups.get(group)),
  async rejoin ({ group, ...options }) {
    const { joined, ...result } = await measureRejoin(options)
    groups.set(group, joined)
    return result
  },
  replay: ({ target, clients, count }) =>
    measureReplay(target, { ...buildTrigger(false, count), clients }),
  drops: async (options) => measureDrops(await openSubscribers(options), options),
  async subscribe (options) { subscribers = await openSubscribers(options) },
  deploy: (options) => measureDeploy(subscribers, options),
  quiet: ({ group, times }) =>
    measureQuiet(
      groups.get(group),
      { flood: buildBurst('text', FLOOD_BURST), single: buildBurst('text', 1) },
      times
    ),
  setUp: ({ target, times }) =>
    measureSetUp(target, { ...buildBurst('text', 1), close: buildClose() }, times),
  stall: ({ group }) => measureStall(groups.get(group)),
  stream: ({ group, times }) =>
    measureStream(groups.get(group), buildTrigger(false, 1).message, times)
})

process.send({ id: 'ready' })
