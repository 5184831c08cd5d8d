// The client's option `handover`, against real servers.
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { WebSocket } from 'ws'
import { connect, createApi } from '../../src/client/index.ts'
import { createProcedure } from '../../src/index.ts'
import { PATIENT } from '../connection/shutdown-helpers.ts'
import { startRoute, startUntyped } from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'
import { replace } from './simulation.ts'

/** Starts two nodes, and a client whose first call keeps the old node busy until `release`. */
async function startDeploy (t: Test) {
  const handled: string[] = []
  const slow = gate()
  const start = (node: string) => startUntyped(t, {
    schema: { websocket: { receive: Type.Object({ text: Type.String() }) } },
    websocketOptions: { ...PATIENT, shutdownMessages: 'finish' },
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
  const client = connect<any>(() => urls.pop() ?? newNode.url('/?a=1'), {
    WebSocket: class extends WebSocket {
      constructor (url: string | URL) {
        super(url)
        sockets.push(this)
      }
    },
    handover: true,
    firstWaitMs: 1,
    onMessage: (message) => { messages.push(message) }
  })
  t.teardown(() => client.close())
  const api: any = createApi(client as never)
  const save = (text: string): Promise<string> => api.save(text, { timeoutMs: 600_000 })
  const first = save('first')
  await until(() => oldNode.app.websock.stats().routes['/']?.messagesReceived === 1)

  let isSignalled = false
  sockets[0]?.on('message', (data) => { isSignalled ||= String(data).startsWith('websock-') })
  const drained = oldNode.app.websock.drain()
  client.send({ text: 'in transit' })
  await until(() => isSignalled)
  return { client, save, first, drained, handled, messages, release: slow.open }
}

void t.test('keeps new messages and calls for the next node, in their order', async (t) => {
  const { client, save, first, handled, messages, release } = await startDeploy(t)
  t.equal(client.send({ text: 'kept' }), 'queued')
  const second = save('second')
  t.equal(client.getSnapshot().status, 'open')
  release()

  t.strictSame(await Promise.all([first, second]), ['old', 'new'])
  t.strictSame(handled, ['first on old', 'in transit on old', 'kept on new', 'second on new'])
  t.equal(client.send({ text: 'later' }), 'sent')
  t.strictSame(messages, [], 'no listener sees the token')
})

void t.test('close() sends what a handover has kept', async (t) => {
  const { client, first, drained, handled, release } = await startDeploy(t)
  client.send({ text: 'kept' })
  client.close()
  await t.rejects(first, { code: 'lost' })
  release()
  await drained
  t.strictSame(handled, ['first on old', 'in transit on old', 'kept on old'])
})

for (const event of ['beforeunload', 'pagehide']) {
  void t.test(`${event} sends what is kept, and what later listeners send`, async (t) => {
    const page = new EventTarget()
    replace(t, globalThis, 'addEventListener', page.addEventListener.bind(page))
    const { client, drained, handled, release } = await startDeploy(t)
    client.send({ text: 'kept' })
    page.addEventListener(event, () => client.send({ text: 'draft' }))
    page.dispatchEvent(new Event(event))
    release()
    await drained
    t.strictSame(handled.slice(2), ['kept on old', 'draft on old'])
  })
}

void t.test('each client has a token of its own, and none without the option', async (t) => {
  const urls: string[] = []
  const { url } = await startRoute(t, {
    init ({ request }) { urls.push(request.url) }
  }, { shutdownMessages: 'finish' })
  for (const [address, handover] of [
    [url('/'), true], [new URL(url('/?a=1#top')), true], [url('/?a=1'), false]
  ] as const) {
    const count = urls.length
    const client = connect(address, { WebSocket, handover })
    t.teardown(() => client.close())
    await until(() => urls.length > count)
  }
  t.match(urls, [/^\/\?websock-handover=\d+$/, /^\/\?a=1&websock-handover=\d+$/, /^\/\?a=1$/])
  t.not(urls[0]?.split('=').at(-1), urls[1]?.split('=').at(-1))
})

void t.test("an app's own setting with the name `handover` adds no token", async (t) => {
  const urls: string[] = []
  const { url } = await startRoute(t, {
    init ({ request }) { urls.push(request.url) }
  })
  const settings: object = { handover: { agent: 'ann' } }
  const client = connect(url('/'), { ...settings, WebSocket })
  t.teardown(() => client.close())
  await until(() => urls.length === 1)
  t.strictSame(urls, ['/'])
})
