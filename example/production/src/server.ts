import { setTimeout as sleep } from 'node:timers/promises'
import Fastify from 'fastify'
import { setUp } from './app.ts'

const { HOST = '0.0.0.0', PORT = '3000', TRUST_PROXY = 'loopback' } = process.env
const app = Fastify({ logger: true, trustProxy: TRUST_PROXY, return503OnClosing: false })
// The listeners stay, because some supervisors send the signal twice.
const signal = new Promise((resolve) => process.on('SIGTERM', resolve).on('SIGINT', resolve))
void signal.then(() => app.server.listening || process.exit(0)) // the start may hang
let isStopping = false

try {
  await setUp(app)
  app.get('/ready', (_request, reply) => reply.code(isStopping ? 503 : 200).send())
  await app.ready()
  while (!await app.websock.engineReady()) {
    app.log.warn('still waiting for the broker')
  }
  await app.listen({ host: HOST, port: Number(PORT) })
} catch (error) {
  app.log.fatal(error)
  process.exit(1) // pm2 would keep running a process whose top-level await has failed
}

await signal
isStopping = true
setTimeout(() => { throw new Error('The shutdown has timed out') }, 55_000)
app.server.prependListener('request', (_request, reply) => reply.setHeader('connection', 'close'))
await sleep(5000) // until the load balancer has noticed
await app.websock.drain()
app.server.close()
setTimeout(() => app.server.closeAllConnections(), 10_000) // event streams and slow requests
await app.close()
process.exit(0)
