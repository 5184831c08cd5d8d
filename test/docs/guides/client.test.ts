// Runs the guide "Client".
import t, { type Test } from 'tap'
import { typed } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import { apiOf, openClient, type AnyClient } from '../../helpers/client/open-client.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { evaluateBlock, procedure } from '../../helpers/manual/procedure-blocks.ts'
import { runBlock, runCode } from '../../helpers/manual/run-block.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { askForReceipts } from '../../helpers/receipt-token.ts'
import { startRoute, startUntyped } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'

// Runs the client guide's examples of failed and resent messages, and the receipts of the protocol.

const PAGE = 'guides/client'
const TOKEN = 'websock-handover=4821r'

void t.test('a failed scan is reported, and the next one runs on a new connection', async (t) => {
  const { url, handled } = await startRecorder(t, ({ code }) => code === '4006381333931')
  const { scope, printed, clients } = createScope(t, url)
  await runBlock(PAGE, '/scans', scope)
  clients[0]!.send({ code: 'next' })

  await until(() => handled.length > 0)
  t.strictSame(handled, [{ code: 'next' }])
  t.strictSame(printed, [['Check whether it was saved (failed):', { code: '4006381333931' }]])
})

for (const { title, nextId, resent, printed: expected } of [
  { title: 'is resent to the same document', nextId: 'a', resent: [{ text: 'x' }], printed: [] },
  {
    title: 'is dropped if another document is open',
    nextId: 'b',
    resent: [],
    printed: [['Not saved:', { text: 'x' }]]
  }
]) {
  void t.test(`an edit behind a failed message ${title}`, async (t) => {
    const { url, handled } = await startRecorder(t, ({ fails }) => fails === true)
    const { scope, printed, clients } = createScope(t, url)
    const editor = { open: (_id: string): void => {} }
    const block = findCodeBlock(`docs/${PAGE}.md`, '/editor')
    const code = `${block}\neditor.open = (id) => { documentId = id }`
    await runCode(code, { ...scope, editor, documentId: 'a' })
    const client = clients[0]!
    await until(() => handled.length === 1)

    client.send({ fails: true })
    client.send({ text: 'x' })
    editor.open(nextId)
    await until(() => handled.length > 1)
    client.send({ text: 'last' })

    await until(() => handled.at(-1).text === 'last')
    t.strictSame(handled.slice(1), [
      { event: 'open', documentId: nextId }, ...resent, { text: 'last' }
    ])
    t.strictSame(printed, [['May not be saved:', { fails: true }], ...expected])
  })
}

void t.test('an edit that was queued offline never reaches another document', async (t) => {
  const { url, handled } = await startRecorder(t, () => false)
  const { scope, printed } = createScope(t, url)
  // This runs before the first connection opens.
  const actions = "edit('x'); openDocument('b'); edit('y')"
  const block = findCodeBlock(`docs/${PAGE}.md`, '/editor')
  await runCode(`${block}\n${actions}`, { ...scope, documentId: 'a' })

  await until(() => handled.some(({ text }) => text === 'y'))
  const opened = { event: 'open', documentId: 'b' }
  t.strictSame(handled, [opened, opened, { event: 'edit', documentId: 'b', text: 'y' }])
  t.strictSame(printed, [['Not saved:', { event: 'edit', documentId: 'a', text: 'x' }]])
})

void t.test('the server sends the receipts that the wire protocol shows', async (t) => {
  const lines = findCodeBlock('docs/reference/wire-protocol.md', '"scan"').trimEnd().split('\n')
  const framesOf = (arrow: string): string[] =>
    lines.filter((line) => line.startsWith(arrow)).map((line) => line.slice(2))
  const { url } = await startRecorder(t, ({ scan }) => scan === 2)
  const client = await connect(t, `${url}?${askForReceipts(t, TOKEN)}`)
  for (const frame of framesOf('→')) client.socket.send(frame)

  t.strictSame([await client.next(), await client.next()], framesOf('←'))
  t.equal((await client.closed).code, 1011)
})

void t.test('a request gets two receipts, and a goodbye the final one', async (t) => {
  const handler = gate()
  t.teardown(handler.open)
  const { url } = await startRoute(t, { handleIn: () => handler.opened })
  const client = await connect(t, url(`/?${askForReceipts(t, TOKEN)}`))
  await client.next()

  client.socket.send('first')
  t.equal(await client.ask(TOKEN), `${TOKEN}{"done":0,"read":2}`)
  handler.open()
  t.equal(await client.next(), `${TOKEN}{"done":1,"read":2}`)

  client.socket.send('third')
  t.equal(await client.ask(`${TOKEN} 4000 `), `${TOKEN}{"done":3,"begun":3}`)
  t.strictSame(await client.closed, { code: 4000, reason: '' })
})

// Runs the first example of the guide "Client".

void t.test('the client sends its message, and prints the response', async (t) => {
  const { url } = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketHandler: {
      handleIn: ({ text }, _state, ws) => ws.push({ event: 'said', from: 'ann', text })
    }
  })
  const printed: string[] = []
  await runBlock('guides/client', 'chatRoute', {
    connect: (_url: string, options: object) => openClient(t, url('/'), options),
    console: { log: (line: string) => printed.push(line) }
  })
  await until(() => printed.length > 0)
  t.strictSame(printed, ['ann: hello'])
})

// Runs the advice of the guide "Client" on audio, game input and cursors.

/** Connects the guide's client, with options for its queue, and takes it offline. */
async function goOffline (t: Test, queue = {}) {
  const received: unknown[] = []
  const { port } = await startUntyped(t, {
    schema: { websocket: { receive: typed() } },
    websocketHandler: {
      handleIn ({ x }) { received.push(x) },
      procedures: { save: procedure.mutation({ handler () { received.push('save') } }) }
    }
  })
  const proxy = await startProxy(t, port)
  const connect = () => openClient(t, `ws://127.0.0.1:${proxy.port}/`, { queue })
  const { client, sendCursor } = await evaluateBlock(
    'guides/client', 'sendCursor', '{ client, sendCursor }', { connect }
  )
  await until(() => client.getSnapshot().status === 'open')
  proxy.disconnect()
  await until(() => client.getSnapshot().status !== 'open')
  const save = () => apiOf(client).save(undefined, { retry: true })
  return { client, sendCursor, save, proxy, received }
}

void t.test('cursors that move while the client is offline displace no call', async (t) => {
  const { sendCursor, save, proxy, received } = await goOffline(t)
  const first = save()
  for (let x = 0; x < 2000; x++) sendCursor(x, 0)
  proxy.reconnect()
  await Promise.all([first, save()])
  sendCursor(2000, 0)
  await until(() => received.includes(2000))
  t.strictSame(received, ['save', 'save', 2000])
})

void t.test('drop-oldest keeps the newest frames, and evicts a call with retry', async (t) => {
  const queue = { maxMessages: 50, policy: 'drop-oldest' }
  const { client, save, proxy, received } = await goOffline(t, queue)
  const saved = save()
  const frames = Array.from({ length: 60 }, (_, x) => x)
  for (const x of frames) client.send({ x })
  await t.rejects(saved, { code: 'dropped' })
  proxy.reconnect()
  await until(() => received.includes(59))
  t.strictSame(received, frames.slice(-50))
})

/** Starts a route that records each message, except those for which its callback throws. */
async function startRecorder (t: Test, shouldFail: (message: any) => boolean) {
  const handled: any[] = []
  const { url } = await startUntyped(t, {
    schema: { websocket: { receive: typed() } },
    websocketHandler: {
      handleIn (message) {
        if (shouldFail(message)) throw new Error('failed')
        handled.push(message)
      }
    }
  })
  return { url: url('/'), handled }
}

/** Returns the globals of a block, which collect its clients and what it prints. */
function createScope (t: Test, url: string) {
  const clients: AnyClient[] = []
  const printed: unknown[][] = []
  const scope = {
    console: { error: (...values: unknown[]) => printed.push(values) },
    connect (_url: string, options: object) {
      const client = openClient(t, url, options)
      clients.push(client)
      return client
    }
  }
  return { scope, printed, clients }
}
