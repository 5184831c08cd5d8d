// The client of one version uses the server of the other. mixed-nodes.test.ts covers joins.
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { gate, until } from '../helpers/until.ts'
import type { ServerLibrary } from './baseline.ts'
import { createNode, listen, loadDirections } from './nodes.ts'

/** The message for which the server's handler throws. */
const FAILING = -1

for (const { direction, from: { client: library }, to } of loadDirections(t)) {
  const transports = { WebSocket, 'long polling': library.PollingWebSocket }
  for (const [transport, WebSocket] of Object.entries(transports)) {
    void t.test(`calls and streams ${direction}, over ${transport}`, async (t) => {
      const { url, problems } = await startServer(t, to.server)
      const client = library.connect<any>(url, { WebSocket })
      t.teardown(() => client.close())
      const api: any = library.createApi(client)

      t.strictSame(await api.echo({ at: new Date(0) }), { at: new Date(0) })
      await t.rejects(api.fail(), { code: 'TAKEN', data: { by: 'ann' } })
      const numbers: unknown[] = []
      for await (const n of library.readStream(api.count, undefined, { window: 1 })) numbers.push(n)
      t.strictSame(numbers, [1, 2, 3])
      t.strictSame(problems, [])
    })
  }

  void t.test(`a deploy ${direction} handles each message once`, async (t) => {
    const before = await startServer(t, to.server)
    const after = await startServer(t, to.server)
    after.handlers.open()
    const urls = [before.url, after.url]
    const client = library.connect<any>(() => urls.shift()!, { WebSocket, firstWaitMs: 5 })
    t.teardown(() => client.close())
    for (const n of [1, 2, 3]) client.send(n)
    await until(() => before.app.websock.stats().routes['/']?.messagesReceived === 3)

    const draining = before.app.websock.drain()
    client.send(4)
    before.handlers.open()
    await draining
    client.send(5)

    await until(() => after.handled.includes(5))
    t.strictSame([before.handled, after.handled], [[1, 2, 3], [4, 5]])
    t.strictSame([...before.problems, ...after.problems], [])
  })

  void t.test(`a failed message ${direction} is reported, and the next resent`, async (t) => {
    const { app, url, handled, handlers } = await startServer(t, to.server)
    const lost: unknown[] = []
    const client = library.connect<any>(url, {
      WebSocket, firstWaitMs: 5, onLost: (message, reason) => lost.push([message, reason])
    })
    t.teardown(() => client.close())
    for (const n of [1, FAILING, 2]) client.send(n)
    await until(() => app.websock.stats().routes['/']?.messagesReceived === 3)

    handlers.open()

    await until(() => handled.includes(2))
    t.strictSame({ handled, lost }, { handled: [1, 2], lost: [[FAILING, 'failed']] })
  })
}

/** Starts a server with procedures. It records each other message, once `handlers` is open. */
async function startServer (t: Test, library: ServerLibrary) {
  const { createProcedure, typed } = library
  const { app, problems } = await createNode(t, library, { longPolling: true })
  const handled: number[] = []
  const handlers = gate()
  t.teardown(handlers.open)
  const procedure = createProcedure()
  app.get('/', {
    schema: { websocket: { receive: typed<number>() } },
    websocketHandler: {
      async handleIn (n) {
        await handlers.opened
        if (n === FAILING) throw new Error('failed on purpose')
        handled.push(n)
      },
      procedures: {
        echo: procedure.query({ input: typed<object>(), handler: (input) => input }),
        fail: procedure.mutation({
          errors: { TAKEN: typed<{ by: string }>() },
          handler (_input, call) { throw call.error('TAKEN', { by: 'ann' }) }
        }),
        count: procedure.stream({ async * handler () { yield * [1, 2, 3] } })
      }
    }
  })
  return { app, url: await listen(app), handled, handlers, problems }
}
