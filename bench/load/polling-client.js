'use strict'

const { Agent, request } = require('node:http')

/** What separates the packets in a body of socket.io. */
const PACKET_SEPARATOR = '\x1e'

/** A client over HTTP long polling, with the members of the raw TCP client that an echo uses. */
class PollingClient {
  onBytes = undefined
  onEnd = undefined
  #agent
  #protocol
  /** Settles when all earlier writes are confirmed. Both libraries allow one send at a time. */
  #sent = Promise.resolve()

  constructor (agent, protocol) {
    this.#agent = agent
    this.#protocol = protocol
    this.#poll().catch((error) => this.onEnd?.(error.message))
  }

  write (bytes) {
    this.#sent = this.#sent
      .then(() => this.#protocol.send(bytes))
      .catch((error) => this.onEnd?.(error.message))
  }

  destroy () {
    this.onEnd = undefined
    this.#agent.destroy()
  }

  /** Ends with an error when `destroy` closes the sockets. */
  async #poll () {
    for (;;) {
      const bytes = await this.#protocol.poll()
      if (bytes.length > 0) this.onBytes(bytes, bytes.length)
    }
  }
}

async function openPollingClient ({ port, path, socketIo }) {
  const agent = new Agent({ keepAlive: true })
  const call = (options, body) => exchange({ host: '127.0.0.1', port, agent, ...options }, body)
  return new PollingClient(agent, await (socketIo ? openSocketIo(call) : openOurs(call, path)))
}

async function openOurs (call, path) {
  const options = { method: 'POST', path, headers: { accept: 'application/x-websock-polling' } }
  const token = String(await call(options, 'open ')).trim()
  let received = 0
  let sent = 0
  return {
    async poll () {
      const bytes = await call(options, `poll ${token} ${received}`)
      received += bytes.length
      return bytes
    },
    async send (bytes) {
      await call(options, Buffer.concat([Buffer.from(`send ${token} ${sent}\n`), bytes]))
      sent += bytes.length
    }
  }
}

async function openSocketIo (call) {
  const base = '/socket.io/?EIO=4&transport=polling'
  const { sid } = JSON.parse(String(await call({ path: base })).slice(1))
  const path = `${base}&sid=${sid}`
  const send = (body) => call({ method: 'POST', path }, body)
  // The CONNECT packet, and its answer.
  await send('40')
  await call({ path })
  const separator = Buffer.from(PACKET_SEPARATOR)
  // With a separator after each packet, the bytes are the same however they are split into polls.
  return { send, poll: async () => Buffer.concat([await call({ path }), separator]) }
}

/** Resolves with the body of a 200 response. */
function exchange (options, body) {
  return new Promise((resolve, reject) => {
    request(options, (response) => {
      const chunks = []
      response.on('data', (chunk) => chunks.push(chunk)).on('error', reject).on('end', () => {
        if (response.statusCode === 200) resolve(Buffer.concat(chunks))
        else reject(new Error(`the server responded with ${response.statusCode}`))
      })
    }).on('error', reject).end(body)
  })
}

module.exports = { PACKET_SEPARATOR, openPollingClient }
