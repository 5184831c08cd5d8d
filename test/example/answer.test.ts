import { once } from 'node:events'
import { mock } from 'node:test'
import t from 'tap'
import { loadExample } from '../helpers/built.ts'
import { connect, type Client } from '../helpers/client.ts'
import { createNetwork, startPlugin } from '../helpers/example/plugins.ts'
import type { Teardown, TestServer } from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'

type Confirm = (text: string) => Promise<boolean>
type Model = (signal: AbortSignal, confirm: Confirm) => AsyncIterable<string>

/** Returns a function that starts a node, and counts the model's runs on all of them. */
function createCluster (t: Teardown, generate: Model, hasHistory = true) {
  const network = createNetwork(hasHistory)
  const cluster = {
    runs: 0,
    startNode: () =>
      startPlugin(t, 'answer/answer', {
        options: { model }, websock: { engine: network.createEngine() }
      })
  }
  function model (_prompt: string, signal: AbortSignal, confirm: Confirm) {
    cluster.runs++
    return generate(signal, confirm)
  }
  return cluster
}

/** Connects and sends the prompt, as the page does on every connection. */
async function visit (t: Teardown, node: TestServer, since = ''): Promise<Client> {
  const client = await connect(t, node.url(`/ws/answers/0123456789abcdef?since=${since}`))
  client.send({ event: 'ask', prompt: 'hello' })
  return client
}

/** Reads up to the end of the answer, and returns its text and whether it has failed. */
async function readToEnd (client: Client): Promise<{ text: string, failed: boolean }> {
  let text = ''
  while (true) {
    const message = await client.nextJson<any>()
    if (message.event === 'end') return { text, failed: message.failed }
    if (message.event === 'text') text += message.text
  }
}

/** Resolves when the server has handled everything that the client has sent. */
async function flush (client: Client): Promise<void> {
  client.send({ event: 'invalid' })
  await client.closed
}

async function * countToTwo () {
  yield 'one '
  yield 'two'
}

async function * waitForShutdown (signal: AbortSignal) {
  yield 'one '
  await once(signal, 'abort')
  signal.throwIfAborted()
}

void t.test('continues while the reader is offline, and replays the rest', async (t) => {
  const cluster = createCluster(t, countToTwo)
  const node = await cluster.startNode()
  const page = await visit(t, node)
  const { position } = await page.nextJson<{ position: string }>()
  page.socket.terminate()

  t.strictSame(await readToEnd(await visit(t, node, position)), { text: 'two', failed: false })
  const reloaded = await visit(t, node)
  t.strictSame(await readToEnd(reloaded), { text: 'one two', failed: false })
  await flush(reloaded)
  t.equal(cluster.runs, 1)
})

void t.test('does not run a finished answer again after a deploy', async (t) => {
  const cluster = createCluster(t, countToTwo)
  const before = await cluster.startNode()
  await readToEnd(await visit(t, before))
  await before.app.close()

  const page = await visit(t, await cluster.startNode())
  t.strictSame(await readToEnd(page), { text: 'one two', failed: false })
  await flush(page)
  t.equal(page.received.length, 3, 'there is no second end')
  t.equal(cluster.runs, 1)
})

void t.test('reports an answer that a deploy has interrupted as failed', async (t) => {
  const cluster = createCluster(t, waitForShutdown)
  const before = await cluster.startNode()
  await (await visit(t, before)).next()
  await before.app.close()

  const page = await visit(t, await cluster.startNode())
  t.strictSame(await readToEnd(page), { text: 'one ', failed: true })
  t.equal(cluster.runs, 1)
})

void t.test('sends no clean end if the model ends without an error in a shutdown', async (t) => {
  const cluster = createCluster(t, async function * (signal) {
    yield 'one '
    await once(signal, 'abort')
  })
  const before = await cluster.startNode()
  await (await visit(t, before)).next()
  await before.app.close()

  const page = await visit(t, await cluster.startNode())
  t.strictSame(await readToEnd(page), { text: 'one ', failed: true })
  t.strictSame(before.logs, [])
})

void t.test('notifies a reader on another node when the writing node stops', async (t) => {
  const cluster = createCluster(t, waitForShutdown)
  const writer = await cluster.startNode()
  await (await visit(t, writer)).next()
  const page = await visit(t, await cluster.startNode())
  await page.next()

  await writer.app.close()
  t.strictSame(await readToEnd(page), { text: '', failed: true })
  t.equal(cluster.runs, 1)
})

void t.test('a reader on another node does not disturb a running answer', async (t) => {
  const rest = gate()
  const cluster = createCluster(t, async function * () {
    yield 'one '
    await rest.opened
    yield 'two'
  })
  const page = await visit(t, await cluster.startNode())
  await page.next()
  await flush(await visit(t, await cluster.startNode()))

  rest.open()
  t.strictSame(await readToEnd(page), { text: 'two', failed: false })
  t.equal(cluster.runs, 1)
})

void t.test('runs once on an engine without history', async (t) => {
  const cluster = createCluster(t, countToTwo, false)
  const node = await cluster.startNode()
  t.strictSame(await readToEnd(await visit(t, node)), { text: 'one two', failed: false })
  await flush(await visit(t, node))
  t.equal(cluster.runs, 1)
})

void t.test('ends the answer as failed when the model throws', async (t) => {
  const node = await createCluster(t, async function * () {
    yield 'one'
    throw new Error('out of credit')
  }).startNode()
  t.strictSame(await readToEnd(await visit(t, node)), { text: 'one', failed: true })
  t.match(node.logs, [{ err: { message: 'out of credit' } }])
})

async function * askFirst (_signal: AbortSignal, confirm: Confirm) {
  yield await confirm('Delete them?') ? 'deleted' : 'kept'
}

void t.test('approval: the first decision wins, from any node', async (t) => {
  const cluster = createCluster(t, askFirst)
  const laptop = await visit(t, await cluster.startNode())
  await laptop.next()
  const phone = await visit(t, await cluster.startNode())
  const { question } = await phone.nextJson<{ question: string }>()

  phone.send({ event: 'decide', question: 'another', allow: true })
  phone.send({ event: 'decide', question, allow: false })
  phone.send({ event: 'decide', question, allow: true })

  t.match(await laptop.nextJson(), { event: 'decided', question, allow: false })
  t.strictSame(await readToEnd(laptop), { text: 'kept', failed: false })
})

void t.test('approval: a shutdown abandons the question without running the tool', async (t) => {
  const cluster = createCluster(t, askFirst)
  const before = await cluster.startNode()
  await (await visit(t, before)).next()
  await before.app.close()

  const page = await visit(t, await cluster.startNode())
  t.strictSame(await readToEnd(page), { text: '', failed: true })
  t.strictSame(before.logs, [])
})

void t.test('approval: no decision within 30 minutes is a denial', async (t) => {
  const { ask } = loadExample('answer/ask')
  const { app } = await createCluster(t, askFirst).startNode()
  const sent: object[] = []
  const send = async (message: object) => sent.push(message)

  mock.timers.enable({ apis: ['setTimeout'] })
  const decision = ask(app, 'Delete them?', send, new AbortController().signal)
  mock.timers.tick(30 * 60_000)
  mock.timers.reset()

  t.equal(await decision, false)
  t.match(sent, [{ event: 'question' }, { event: 'decided', allow: false }])
})

void t.test('logs the error if the writer cannot end an answer', async (t) => {
  const node = await createCluster(t, countToTwo).startNode()
  t.capture(node.app.websock, 'broadcast', () => { throw new Error('unsendable') })
  await visit(t, node)
  await until(() => node.logs.length === 2)
  t.strictSame(node.logs.map(({ msg }) => msg), ['unsendable', 'unsendable'])
})
