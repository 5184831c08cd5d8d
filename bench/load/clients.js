'use strict'

const { openClient, openHttpClient } = require('./client')
const { openPollingClient } = require('./polling-client')

const CONCURRENT_OPENS = 256

/**
 * Opens `count` clients, a limited number at a time. If another node receives the triggers, the
 * result starts with an extra client that is connected to that node. `first` is the number of
 * clients that the server has already.
 */
async function openClients (target, count, first) {
  const hasTriggerNode = target.triggerPort !== target.port
  const clients = hasTriggerNode
    ? [await openClient({ ...target, port: target.triggerPort })]
    : []
  const openOne = target.polls ? openPollingClient : target.isHttp ? openHttpClient : openClient
  let started = 0
  const open = async () => {
    while (started < count) clients.push(await openOne(target, first + started++))
  }
  try {
    await Promise.all(Array.from({ length: Math.min(CONCURRENT_OPENS, count) }, open))
  } catch (error) {
    closeClients(clients)
    throw error
  }
  return clients
}

function closeClients (clients) {
  for (const client of clients) client.destroy()
}

module.exports = { closeClients, openClients }
