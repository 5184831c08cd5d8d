'use strict'

const { createRequire } = require('node:module')
const { join } = require('node:path')
const { monitorEventLoopDelay } = require('node:perf_hooks')
const { createEngine } = require('./ours')

const TOPIC = 'bench'
const IN_FLIGHT = 1_000
const KEEP = { messages: 1_000, ms: 600_000 }
const BATCH_SIZE = 100

/** An engine without a Fastify app. One process publishes, and the other receives. */
async function start ({ role, ...broker }, commands) {
  const { engine } = createEngine(createRequire(join(__dirname, '../../package.json')), broker)
  let receive = () => {}
  await new Promise((resolve, reject) => {
    const listener = { up: resolve, down () {}, dropped () {}, receive: () => receive() }
    engine.start(listener).catch(reject)
  })
  if (role === 'receives') await engine.subscribe(TOPIC)
  const payload = Buffer.alloc(200, 'x')

  commands.publish = async (count) => {
    for (let left = count; left > 0; left -= IN_FLIGHT) {
      const calls = Array.from({ length: Math.min(left, IN_FLIGHT) }, () =>
        engine.publish(TOPIC, payload))
      await Promise.all(calls)
    }
  }

  /** Resolves with the messages per second, once `count` have arrived. */
  commands.receive = (count) => new Promise((resolve) => {
    let left = count
    let firstAt
    receive = () => {
      firstAt ??= performance.now()
      if (--left === 0) resolve((count - 1) * 1000 / (performance.now() - firstAt))
    }
  })

  let number = 0
  /** Appends `count` messages in batches of `length`. Resolves with the messages per second. */
  const append = async (count, length) => {
    const startedAt = performance.now()
    for (let left = count; left > 0; left -= length) {
      const messages = Array.from({ length }, () => ({ number: ++number, payload }))
      await engine.log.appendOnce(TOPIC, 'bench', messages, KEEP)
    }
    return count * 1000 / (performance.now() - startedAt)
  }

  /** Measures batched appends, single appends, reads, and the longest event loop delay. */
  commands.log = async (count) => {
    const delay = monitorEventLoopDelay({ resolution: 1 })
    delay.enable()
    const value = await append(count, BATCH_SIZE)
    const single = await append(count / BATCH_SIZE, 1)
    const startedAt = performance.now()
    for (let read = 0; read < count; read += BATCH_SIZE) {
      await engine.log.read(TOPIC, undefined, BATCH_SIZE)
    }
    const reads = count * 1000 / (performance.now() - startedAt)
    delay.disable()
    return { value, more: { single, reads, pause: delay.max / 1e6 } }
  }
  return 0
}

module.exports = { start }
