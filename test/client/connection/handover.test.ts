// What the client sends during a deploy, and its option `handover`, against real servers.
import type { Socket } from 'node:net'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { WebSocket } from 'ws'
import { connect, createApi } from '../../../src/client/index.ts'
import { createProcedure } from '../../../src/index.ts'
import { startScripted } from '../../helpers/client/connect.ts'
import { startUntyped } from '../../helpers/server.ts'
import { PATIENT } from '../../helpers/shutdown.ts'
import { gate, until } from '../../helpers/until.ts'

/** Starts two nodes, and a client whose first call keeps the old node busy until `release`. */
async function startDeploy (t: Test) {
  const handled: string[] = []
  const slow = gate()
  const start = (node: string) => startUntyped(t, {
    schema: { websocket: { receive: Type.Object({ text: Type.String() }) } },
    websocketOptions: PATIENT,
    websocketHandler: {
      handleIn ({ text }) { handled.push(`${text} on ${node}`) },
      procedures: {
        save: createProcedure().mutation({
          input: Type.String(),
          async handler (text) {
            await slow.opened
            handled.push(`${text} on ${node}`)
            return node
          }
        })
      }
    }
  })
  const [oldNode, newNode] = [await start('old'), await start('new')]
  const urls = [oldNode.url('/')]
  const messages: unknown[] = []
  const sockets: WebSocket[] = []
  let clientEnd: Socket | undefined
  let serverEnd: Socket | undefined
  oldNode.app.server.once('connection', (socket: Socket) => { serverEnd = socket })
  const client = connect<any>(() => urls.pop() ?? newNode.url('/?a=1'), {
    WebSocket: class extends WebSocket {
      constructor (url: string | URL) {
        super(url)
        sockets.push(this)
        this.on('upgrade', ({ socket }) => { clientEnd ??= socket })
      }
    },
    firstWaitMs: 1,
    onMessage: (message) => { messages.push(message) }
  })
  t.teardown(() => client.close())
  const api: any = createApi(client as never)
  const save = (text: string): Promise<string> => api.save(text, { timeoutMs: 600_000 })
  const first = save('first')
  await until(() => oldNode.app.websock.stats().routes['/']?.messagesReceived === 1)

  const drained = oldNode.app.websock.drain()
  const untilReceived = () => until(() => serverEnd?.bytesRead === clientEnd?.bytesWritten)
  const release = slow.open
  return { client, sockets, save, first, drained, handled, messages, release, untilReceived }
}

void t.test('the next node gets the messages and calls of a drain, in their order', async (t) => {
  const { client, save, first, handled, messages, release } = await startDeploy(t)
  client.send({ text: 'message' })
  const second = save('second')
  release()

  t.strictSame(await Promise.all([first, second]), ['old', 'new'])
  t.strictSame(handled, ['first on old', 'message on new', 'second on new'])
  t.equal(client.send({ text: 'later' }), 'sent')
  t.strictSame(messages, [], 'no listener sees a receipt')
})

void t.test('the draining node handles the last messages of a client that closes', async (t) => {
  const { client, first, drained, handled, release, untilReceived } = await startDeploy(t)
  client.send({ text: 'last' })
  client.close()
  await t.rejects(first, { code: 'lost' })
  await untilReceived()
  release()
  await drained
  t.strictSame(handled, ['first on old', 'last on old'])
})

void t.test('the draining node handles the last messages of a page that unloads', async (t) => {
  const { client, sockets, first, drained, handled, release, untilReceived } = await startDeploy(t)
  const rejected = t.rejects(first, { code: 'lost' })
  client.send({ text: 'draft' })
  sockets[0]?.close(1001)
  await untilReceived()
  release()
  await Promise.all([drained, rejected])
  t.strictSame(handled, ['first on old', 'draft on old'])
})

void t.test('the URL gets a constant parameter, and none with handover: false', async (t) => {
  const urls: string[] = []
  const server = await startScripted(t, ({ request }) => { urls.push(request.url ?? '') })
  for (const [address, options] of [
    [server.url, {}],
    [new URL(`${server.url}?a=1#top`), {}],
    [`${server.url}?a=1`, { handover: false }]
  ] as const) {
    const count = urls.length
    const client = connect(address, { WebSocket, ...options })
    t.teardown(() => client.close())
    await until(() => urls.length > count)
  }
  t.strictSame(urls, ['/?websock-handover=r', '/?a=1&websock-handover=r', '/?a=1'])
})
