'use strict'

const { cpuShare, readUsage } = require('../harness/control')
const { closeClients, openClients } = require('./clients')
const { FrameReceiver } = require('./frame-receiver')

/** Many clients connect at once, and each asks for `count` messages that it has missed. */
async function measureComeBack (target, { clients: size, request, count }) {
  const before = readUsage()
  const clients = await openClients(target, size)
  try {
    await Promise.all(clients.map((client) => receive(client, request, count)))
  } finally {
    closeClients(clients)
  }
  const after = readUsage()
  return { value: after.atMs - before.atMs, loadCpu: cpuShare(before, after) }
}

function receive (client, request, count) {
  return new Promise((resolve, reject) => {
    const onWhole = () => { if (--count === 0) resolve() }
    new FrameReceiver(client, { onWhole, onWrong: reject }).start()
    client.write(request)
  })
}

module.exports = { measureComeBack }
