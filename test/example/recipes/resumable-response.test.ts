import { once } from 'node:events'
import t from 'tap'
import { joinRoom, openClient, type Room } from '../../helpers/client/open-client.ts'
import { createNetwork, startPlugin } from '../../helpers/example/plugins.ts'
import { expireTimers } from '../../helpers/expire-timers.ts'
import { collectGarbage } from '../../helpers/memory.ts'
import type { Teardown, TestServer } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'

const ID = '0123456789abcdef'
const MAX_RESPONSE_MS = 300_000
const text = (text: string) => ({ event: 'text', text })
const end = (failed: boolean) => ({ event: 'end', failed })

/** Returns a function that starts a node, and counts the model's runs on all of them. */
function createCluster (t: Teardown, generate: (signal: AbortSignal) => AsyncIterable<string>) {
  const network = createNetwork()
  const deadlines = new Map<string, number>()
  const cluster = { runs: 0, deadlines, startNode }

  function startNode (): Promise<TestServer> {
    const websock = { engine: network.createEngine() }
    return startPlugin(t, 'recipes/resumable-response', { options: { model, claim }, websock })
  }
  function model (_prompt: string, signal: AbortSignal): AsyncIterable<string> {
    cluster.runs++
    return generate(signal)
  }
  async function claim (id: string, deadline: number) {
    const isNew = !deadlines.has(id)
    if (isNew) deadlines.set(id, deadline)
    return { deadline: deadlines.get(id), isNew }
  }
  return cluster
}

function visit (t: Teardown, node: TestServer, id = ID): Promise<Room> {
  return joinRoom(openClient(t, node.url('/ws/responses')), { id, prompt: 'hi' }, 'respond')
}

async function readToEnd ({ messages }: Room): Promise<unknown[]> {
  await until(() => messages.at(-1)?.event === 'end')
  return messages
}

void t.test('continues without a reader, and replays everything on another node', async (t) => {
  const rest = gate()
  const cluster = createCluster(t, async function * () {
    yield 'one '
    await rest.opened
    yield 'two'
  })
  const page = await visit(t, await cluster.startNode())
  await until(() => page.messages.length === 1)
  page.leave()
  rest.open()

  const reloaded = await visit(t, await cluster.startNode())
  t.strictSame(await readToEnd(reloaded), [text('one '), text('two'), end(false)])
  t.equal(cluster.runs, 1)
})

void t.test('ends the response as failed when the model throws', async (t) => {
  const node = await createCluster(t, async function * () {
    yield 'one'
    throw new Error('out of credit')
  }).startNode()
  t.strictSame(await readToEnd(await visit(t, node)), [text('one'), end(true)])
  t.match(node.logs, [{ err: { message: 'out of credit' } }])
})

void t.test('ends the response of a stopped process at its deadline', async (t) => {
  const cluster = createCluster(t, async function * () {
    yield 'one'
    await gate().opened
  })
  const writer = await cluster.startNode()
  const page = await visit(t, writer)
  await until(() => page.messages.length === 1)
  page.leave()
  await writer.app.close()

  cluster.deadlines.set(ID, Date.now())
  const reloaded = await visit(t, await cluster.startNode())
  t.strictSame(await readToEnd(reloaded), [text('one'), end(true)])
  t.equal(cluster.runs, 1)
})

const SLOW_MODELS = {
  'ends without an error when it is aborted': async function * (signal: AbortSignal) {
    yield 'one'
    if (!signal.aborted) await once(signal, 'abort')
  },
  'continues after it is aborted': async function * (signal: AbortSignal) {
    yield 'one'
    if (!signal.aborted) await once(signal, 'abort')
    yield 'too late'
  }
}

for (const [behaviour, generate] of Object.entries(SLOW_MODELS)) {
  void t.test(`after a garbage collection, times out a model that ${behaviour}`, async (t) => {
    const expireResponse = expireTimers(t, MAX_RESPONSE_MS)
    let isRunning = true
    const node = await createCluster(t, async function * (signal) {
      try {
        yield * generate(signal)
      } finally {
        isRunning = false
      }
    }).startNode()
    const page = await visit(t, node)
    await until(() => page.messages.length === 1)

    await collectGarbage()
    // The writer's timer is older than that of the reader, which would not stop the model.
    await expireResponse()
    t.strictSame(await readToEnd(page), [text('one'), end(true)])
    t.equal(isRunning, false)
    t.match(node.logs, [{ err: { name: 'TimeoutError' } }])
  })
}

void t.test('rejects an invalid id before it claims it or runs the model', async (t) => {
  const cluster = createCluster(t, async function * () { yield 'one' })
  const node = await cluster.startNode()
  const id = 'plans for my party 🎉'
  const { errors } = await visit(t, node, id.slice(0, -1))
  t.hasStrict(errors[0], { statusCode: 400 })
  t.strictSame([cluster.deadlines.size, cluster.runs], [0, 0])
  t.strictSame(await readToEnd(await visit(t, node, id)), [text('one'), end(false)])
})

void t.test('logs the error if the writer cannot end a response', async (t) => {
  const node = await createCluster(t, async function * () { yield 'one' }).startNode()
  t.capture(node.app.websock, 'broadcast', () => { throw new Error('unsendable') })
  await visit(t, node)
  await until(() => node.logs.length === 2)
  t.strictSame(node.logs.map(({ msg }) => msg), ['unsendable', 'unsendable'])
})

void t.test('logs the error if a response cannot be ended at its deadline', async (t) => {
  const cluster = createCluster(t, async function * () { yield 'one' })
  const node = await cluster.startNode()
  t.capture(node.app.websock, 'broadcast', () => { throw new Error('unsendable') })
  cluster.deadlines.set(ID, Date.now())
  await visit(t, node)
  await until(() => node.logs.length === 1)
  t.strictSame(node.logs.map(({ msg }) => msg), ['unsendable'])
})
