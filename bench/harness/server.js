'use strict'

const { existsSync } = require('node:fs')
const { join } = require('node:path')
const { Child } = require('./child')
const { cpuShare } = require('./control')
const { MissingRequirement } = require('./missing-requirement')

/**
 * A server is idle while the others are measured. V8 would then shrink its heap and discard its
 * code, and the next slice would measure the recovery.
 */
const NODE_FLAGS = ['--expose-gc', '--no-memory-reducer', '--no-flush-bytecode']

const SERVER_CORE = 0
const LOAD_CORE = 1
const BENCH = join(__dirname, '..')
const BUN = join(BENCH, 'node_modules/.bin/bun')

const QUIET_CPU = 0.05
const QUIET_STEP_MS = 100
const QUIET_TIMEOUT_MS = 15_000

let serversStarted = 0

/** The server of one row: a single process, or several nodes. */
class Server {
  #children
  target

  constructor (children, target) {
    this.#children = children
    this.target = target
  }

  /** Returns the total CPU time of its processes. */
  async usage () {
    const usages = await Promise.all(this.#children.map((child) => child.ask('usage')))
    return {
      cpuMicroseconds: usages.reduce((sum, usage) => sum + usage.cpuMicroseconds, 0),
      atMs: usages[0].atMs
    }
  }

  memory () {
    return this.#children[0].ask('memory')
  }

  /** Subscribes all connections to topics. Only for the `subscribe` task. */
  subscribe () {
    return this.#children[0].ask('subscribe')
  }

  /**
   * Resolves with its usage when the server is idle, for example after cleaning up the last slice's
   * connections.
   */
  async waitUntilIdle () {
    const deadline = performance.now() + QUIET_TIMEOUT_MS
    for (let before = await this.usage(); performance.now() < deadline;) {
      await new Promise((resolve) => setTimeout(resolve, QUIET_STEP_MS))
      const after = await this.usage()
      if (cpuShare(before, after) < QUIET_CPU) return after
      before = after
    }
    throw new Error('the server did not become idle')
  }

  /** Fills the message history, and resolves with the message count. Only for the `keep` task. */
  keep () {
    return this.#children[0].ask('keep')
  }

  /** Stores messages in `count` rooms, and resolves with a position in each. Only for joins. */
  fillRooms (count) {
    return this.#children[0].ask('fillRooms', count)
  }

  /** Limits each process to a share of one core, until it stops. */
  throttle (share) {
    for (const child of this.#children) child.throttle(share)
  }

  /** Publishes from the first node, and resolves with the messages per second at the last. */
  async measurePublish (count) {
    const arrived = this.#children.at(-1).ask('receive', count)
    await this.#children[0].ask('publish', count)
    return arrived
  }

  /** Shuts down gracefully, as in a deployment. The server `next` continues publishing. */
  async replaceBy (next) {
    await next.#children[0].ask('publishFrom', await this.#children[0].ask('end'))
  }

  /** Resolves with the append and read throughput of the first node's log. */
  measureLog (count) {
    return this.#children[0].ask('log', count)
  }

  async stop () {
    await Promise.all(this.#children.map((child) => child.stop()))
  }
}

/**
 * Starts the server of a row. Rejects if its library is not installed or cannot start.
 *
 * `nodes` has extra options for each process. The first process receives the triggers of a fan-out,
 * and the clients connect to the last.
 */
async function startServer ({
  server, options, runtime = 'node', socketIo = false, joins = false, compresses = false,
  polls = false, isHttp = false, nodes = [{}], relays = false, path = '/ws'
}) {
  if (runtime === 'bun' && !existsSync(BUN)) throw new MissingRequirement('Bun is not installed')
  // The rows of a table share one Redis, and must not spend time on each other's messages.
  const redisPrefix = `${++serversStarted}:`
  const children = nodes.map((node) => {
    const parameters = [
      join(BENCH, 'servers/main.js'),
      server,
      JSON.stringify({ redisPrefix, ...options, ...node })
    ]
    return runtime === 'bun'
      ? new Child(BUN, parameters)
      : new Child(process.execPath, [...NODE_FLAGS, ...parameters])
  })
  if (relays) {
    for (const child of children) {
      child.relay = (message) => {
        for (const other of children) if (other !== child) other.send(message)
      }
    }
  }
  try {
    const ports = (await Promise.all(children.map((child) => child.ready()))).map(
      ({ port }) => port
    )
    // Pinned only now, so that the servers of a table can use all cores while they start.
    for (const child of children) await child.pin(SERVER_CORE)
    return new Server(children, {
      port: ports.at(-1),
      triggerPort: ports[0],
      socketIo,
      joins,
      compresses,
      polls,
      isHttp,
      path: socketIo ? '/socket.io/?EIO=4&transport=websocket' : path
    })
  } catch (error) {
    await Promise.all(children.map((child) => child.stop()))
    throw error
  }
}

async function startLoad () {
  const load = new Child(process.execPath, [join(BENCH, 'load/main.js')])
  await load.ready()
  await load.pin(LOAD_CORE)
  return load
}

module.exports = { startLoad, startServer }
