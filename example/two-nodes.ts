import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import Fastify from 'fastify'
import websock from 'fastify-websock'
import { chat } from './chat/chat.ts'
import { rooms } from './chat/rooms.ts'
import { connectionTimer } from './connection-timer/connection-timer.ts'
import { hasHistory, openEngine } from './engine.ts'
import { firstSignal } from './first-signal.ts'
import { pages } from './pages.ts'
import { createShutdown } from './shutdown.ts'

// Runs one chat on two processes with a port each: `npm run two-nodes`. REDIS_URL, NATS_URL or
// POSTGRES_URL connects them through a broker.

/** Starts a node: the same chat as in a single process, with an engine. */
async function startNode (port: number): Promise<void> {
  const app = Fastify({ logger: { level: 'warn' }, routerOptions: { maxParamLength: 128 } })
  const shutDown = createShutdown(app)
  const engine = await openEngine(app, { ...process.env, PORT: '0' }, 2)
  await app.register(websock, engine === undefined ? {} : { engine })
  await app.register(rooms, { hasHistory: hasHistory(engine) })
  await app.register(chat)
  // The start page shows the timer above the chat.
  await app.register(connectionTimer)
  await app.register(pages, { folder: join(import.meta.dirname, 'pages') })
  // A node that has been ready stays healthy, also while it is busy and during a broker outage.
  let hasBeenReady = false
  app.get('/healthz', (_request, reply) => reply.code(hasBeenReady ? 200 : 503).send())

  const address = await app.listen({ host: '127.0.0.1', port })
  void firstSignal().then(shutDown)
  // Chat clients that connect before the engine is ready may get 1013, and reconnect.
  hasBeenReady = await app.websock.engineReady()
  console.log(`node ${process.pid}: ${address}/chat`)
  while (!hasBeenReady && app.server.listening) {
    await sleep(100)
    hasBeenReady = await app.websock.engineReady({ timeoutMs: 2000 })
  }
}

async function main (): Promise<void> {
  const port = process.argv[2]
  if (port !== undefined) return startNode(Number(port))
  const nodes = (process.env['PORTS'] ?? '3001,3002')
    .split(',')
    .map((nodePort) => fork(import.meta.filename, [nodePort]))
  void firstSignal().then((signal) => {
    for (const node of nodes) node.kill(signal)
  })
  await Promise.all(nodes.map((node) => once(node, 'exit')))
}

main().catch((error: unknown) => {
  console.error(error instanceof Error ? error.message : error)
  process.exit(1)
})
