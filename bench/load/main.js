'use strict'

const { answerParent } = require('../harness/control')
const { measureComeBack } = require('./replay')
const { closeClients, openClients } = require('./clients')
const { measureEcho } = require('./echo')
const { measureFanOut } = require('./fan-out')
const { buildBurst, buildClose, buildJsonOrder, buildOrder } = require('./messages')
const { measureQuiet } = require('./quiet')
const { buildRequests } = require('./requests')
const { measureSetUp } = require('./set-up')
const { measureStream } = require('./stream')
const { measureDeploy, measureDrops, openVisitors } = require('./subscribers')

const FLOOD_BURST = 256

/** Clients by the name of who is measured. */
const groups = new Map()
/** Those of a server that is going to be replaced. */
let visitors

answerParent({
  async open ({ group, target, count }) {
    groups.set(group, await openClients(target, count))
  },
  close ({ group }) {
    closeClients(groups.get(group) ?? [])
    groups.delete(group)
  },
  echo: ({ group, payload, inFlight, times }) =>
    measureEcho(groups.get(group), buildBurst(payload, inFlight), times),
  requests: ({ group, protocol, inFlight, times }) =>
    measureEcho(groups.get(group), buildRequests(protocol, inFlight), times),
  fanOut: ({ group, socketIo, count, times }) =>
    measureFanOut(groups.get(group), buildOrder(socketIo, count), times),
  across: ({ group, socketIo, count, times }) =>
    measureFanOut(groups.get(group), buildOrder(socketIo, count), times, true),
  kept: ({ group, count, times }) =>
    measureFanOut(groups.get(group), { ...buildOrder(false, count), message: undefined }, times),
  joined: ({ group, count, times }) =>
    measureFanOut(groups.get(group), buildJsonOrder(count), times),
  comeBack: ({ target, clients, count }) =>
    measureComeBack(target, { ...buildOrder(false, count), clients }),
  drops: async (options) => measureDrops(await openVisitors(options), options),
  async visit (options) { visitors = await openVisitors(options) },
  deploy: (options) => measureDeploy(visitors, options),
  quiet: ({ group, times }) =>
    measureQuiet(
      groups.get(group),
      { flood: buildBurst('text', FLOOD_BURST), single: buildBurst('text', 1) },
      times
    ),
  setUp: ({ target, times }) =>
    measureSetUp(target, { ...buildBurst('text', 1), close: buildClose() }, times),
  stream: ({ group, times }) =>
    measureStream(groups.get(group), buildOrder(false, 1).message, times)
})

process.send({ id: 'ready' })
