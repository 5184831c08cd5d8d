'use strict'

const { cpuShare, readUsage } = require('../harness/control')
const { closeClients, openClients } = require('./clients')
const { FrameReceiver } = require('./frame-receiver')

/** Connects many clients at once. Each requests a replay of `count` missed messages. */
async function measureReplay (target, { clients: size, request, count }) {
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
    const onComplete = () => { if (--count === 0) resolve() }
    new FrameReceiver(client, { onComplete, onError: reject }).start()
    client.write(request)
  })
}

module.exports = { measureReplay }
