import Fastify from 'fastify'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import * as newClient from '../../src/client/index.ts'
import type { WebsockOptions } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { gate, until } from '../helpers/until.ts'
import { loadCurrent, loadRelease, loadReleasedClient, type Release } from './release.ts'

// During a deploy, only one side of a connection may know of a handover.

const OLD = loadRelease(t, '637c442a')
const oldClient = loadReleasedClient(t, '637c442a')

/** Starts a server that echoes each message, once `handlers` is open. */
async function startNode (t: Test, release: Release, options: WebsockOptions = {}) {
  const warnings: string[] = []
  const stream = { write: (line: string) => { warnings.push(JSON.parse(line).msg) } }
  const app = Fastify({ logger: { level: 'warn', stream } })
  const handlers = gate()
  t.teardown(() => app.close())
  t.teardown(handlers.open)
  await app.register(release.default, { terminateTimeoutMs: 60_000, ...options })
  app.get('/', {
    schema: { websocket: { receive: release.typed<number>(), send: release.typed<number>() } },
    websocketHandler: {
      async handleIn (n, _state, ws) {
        await handlers.opened
        return ws.push(n)
      }
    }
  })
  const url = (await app.listen({ host: '127.0.0.1', port: 0 })).replace('http', 'ws')
  return { app, url, handlers, warnings }
}

/** Connects a client that records its messages, its errors and its close code. */
function startClient (t: Test, library: typeof newClient, url: string, handover: boolean) {
  const events: unknown[] = []
  const client = library.connect(url, {
    WebSocket,
    ...handover && { handover },
    onMessage: (message) => events.push(message),
    onError: (error) => events.push(error),
    shouldReconnect ({ code }) {
      events.push(`closed with ${code}`)
      return false
    }
  })
  t.teardown(() => client.close())
  return { client, events }
}

void t.test("a client of 0.7.0 sees no new frame from a route with 'finish'", async (t) => {
  const node = await startNode(t, loadCurrent(), { shutdownMessages: 'finish' })
  const { client, events } = startClient(t, oldClient, node.url, false)
  for (const n of [1, 2, 3]) client.send(n)
  await until(() => node.app.websock.stats().routes['/']?.messagesReceived === 3)

  const draining = node.app.websock.drain()
  await t.rejects(connect(t, node.url), { message: /503/ }, 'the drain has begun')
  node.handlers.open()
  await draining

  await until(() => client.getSnapshot().status === 'closed')
  t.strictSame(events, [1, 2, 3, 'closed with 1012'])
  t.strictSame(node.warnings, ['The server is closing: connect again later'])
})

void t.test('a client with handover works with a server of 0.7.0', async (t) => {
  const node = await startNode(t, OLD)
  const { client, events } = startClient(t, newClient, node.url, true)
  node.handlers.open()
  client.send(1)
  await until(() => events.length > 0)

  await node.app.close()

  await until(() => client.getSnapshot().status === 'closed')
  t.strictSame(events, [1, 'closed with 1012'])
  t.strictSame(node.warnings, [])
})
