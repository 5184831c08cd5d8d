import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import Fastify from 'fastify'
import { setUp } from './app.ts'

const { HOST = '0.0.0.0', PORT = '3000', TRUST_PROXY = 'loopback' } = process.env
const app = Fastify({ logger: true, trustProxy: TRUST_PROXY })
// The listeners stay, because some supervisors send the signal twice.
const signal = new Promise((resolve) => process.on('SIGTERM', resolve).on('SIGINT', resolve))
let hasBeenReady = false
let isStopping = false

async function run (): Promise<void> {
  // Not `async`, which would delay every reply, including a hook's 401.
  app.addHook('onSend', (_request, reply, _payload, done) => {
    if (isStopping) {
      reply.header('connection', 'close')
    }
    done()
  })
  await setUp(app)
  app.get('/ready', async (_request, reply) => {
    // All nodes share the broker, so a check that followed its state would remove them all.
    hasBeenReady ||= await app.websock.engineReady({ timeoutMs: 2000 })
    return reply.code(hasBeenReady && !isStopping ? 200 : 503).send()
  })

  await app.ready()
  hasBeenReady = await app.websock.engineReady() // waits up to 10 s for the broker
  await app.listen({ host: HOST, port: Number(PORT) })

  await signal
  isStopping = true
  setTimeout(() => fail(new Error('The shutdown has timed out')), 55_000)
  await sleep(5000) // until the load balancer has noticed
  await app.websock.drain()
  // Running requests finish before `app.close()` stops the engine, so their broadcasts arrive.
  await Promise.race([once(app.server.close(), 'close'), sleep(10_000)])
  app.server.closeAllConnections() // event streams, and sockets that a browser has not used
  await app.close()
}

function fail (error: unknown): never {
  app.log.fatal(error)
  process.exit(1)
}

// A server that is still starting has no clients, and its start may hang.
void signal.then(() => app.server.listening || process.exit(0))
run().then(() => process.exit(0), fail)
