// Runs the manual's advice on recursive schemas with the printed security checklist.
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { z } from 'zod'
import { connect as connectClient, createApi } from '../../src/client/index.ts'
import { closeCodes } from '../../src/index.ts'
import { ask, closeCodeOf, connect } from '../helpers/client.ts'
import { startServerProcess } from '../helpers/server-process.ts'
import { addUntyped, startServer, type App } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'
import { Peer, procedure } from '../procedures/server.ts'
import { readChecklist } from './published-code.ts'
import { runBlock } from './run-block.ts'

const DEFAULT_DEPTH = 256
const SMALL_HEAP = '--max-old-space-size=256'
const BURST = 50
const MISMATCH = /closed 1008 message does not match/

const Comment: z.ZodType = z.object({
  text: z.string(), get replies () { return z.array(Comment) }
})

/** A chain of comments, the last of which has these replies. */
function threadOf (comments: number, replies: object[] = []): object {
  return { text: '', replies: comments === 1 ? replies : [threadOf(comments - 1, replies)] }
}

/** A chain of quotes around one node. */
function quotesAround (node: object, quotes: number): object {
  return quotes === 0 ? node : { type: 'quote', children: [quotesAround(node, quotes - 1)] }
}

/** Returns a schema that records each value before it validates it. */
type Watch = (schema: z.ZodType) => z.ZodType

/** Starts an app, and records the values that its schemas validate. */
async function startApp (t: Test, addRoutes: (app: App, watch: Watch) => unknown) {
  const validated: unknown[] = []
  const record = (value: unknown): unknown => {
    validated.push(value)
    return value
  }
  const watch: Watch = (schema) => z.preprocess(record, schema)
  const server =
    await startServer(t, (app) => addRoutes(app, watch), { websock: await readChecklist() })
  return { ...server, validated }
}

function addComments (app: App, watch: Watch): void {
  const input = watch(Comment)
  addUntyped(app, {
    '/comments': {
      schema: { websocket: { receive: input } },
      websocketHandler: {
        procedures: { save: procedure.mutation({ input, handler: () => 'saved' }) },
        handleIn: (_thread, _state, ws) => ws.push('saved')
      }
    }
  })
}

function addPrintedRoute (app: App, watch: Watch): Promise<void> {
  const query = (given: any) => procedure.query({ ...given, input: watch(given.input) })
  return runBlock('reference/schemas', 'get replies', { app, closeCodes, procedure: { query }, z })
}

async function startWithSmallHeap (t: Test) {
  const checklist = await readChecklist()
  const env = { OPTIONS: JSON.stringify(checklist) }
  const { port } = await startServerProcess(t, 'recursive-schemas.js', [SMALL_HEAP], env)
  const { maxMessageBytes, maxMessageDepth = DEFAULT_DEPTH } = checklist
  return {
    url: (path: string) => `ws://127.0.0.1:${port}${path}`,
    // The call's own object is one level, the leaves are another, and each node above them is two.
    maxNodes: Math.floor((maxMessageDepth - 2) / 2),
    maxInputBytes: maxMessageBytes - JSON.stringify({ $call: 'save', ref: 'save', input: 0 }).length
  }
}

void t.test('accepts a thread of 15 comments as a call and as a message', async (t) => {
  const { url, validated } = await startApp(t, addComments)
  const client = await connect(t, url('/comments'))
  const thread = threadOf(15)

  t.equal((await new Peer(client).ask('save', thread)).result, 'saved')
  t.equal(await client.ask(thread), 'saved')
  t.strictSame(validated, [thread, thread])
})

void t.test('rejects a thread above the limit before any schema sees it', async (t) => {
  const { url, validated } = await startApp(t, addComments)
  // Each has 33 levels.
  const call = { $call: 'save', ref: 1, input: threadOf(16) }
  const message = threadOf(16, [{}])

  for (const tooDeep of [call, message]) {
    await t.rejects(ask(t, url('/comments'), tooDeep), /closed 1007 message cannot be decoded/)
  }
  t.strictSame(validated, [])
})

void t.test('a small heap survives the deepest and largest invalid thread', async (t) => {
  const { url, maxNodes, maxInputBytes } = await startWithSmallHeap(t)
  // zod reports two issues for each empty comment, and copies them all at each level.
  const freeBytes = maxInputBytes - JSON.stringify(threadOf(maxNodes)).length
  const invalid = threadOf(maxNodes, Array(Math.floor(freeBytes / '{},'.length)).fill({}))
  const peer = new Peer(await connect(t, url('/comments')))

  t.equal((await peer.ask('save', invalid)).error.statusCode, 400)
  await t.rejects(ask(t, url('/comments'), invalid), MISMATCH)
  t.equal((await peer.ask('save', threadOf(15))).result, 'saved')
})

void t.test('a discriminated union of TypeBox rejects a deep invalid message', async (t) => {
  const { url, maxNodes } = await startWithSmallHeap(t)
  const valid = quotesAround({ type: 'text', text: 'Hello' }, maxNodes)
  const invalid = quotesAround({ type: 'text' }, maxNodes)

  for (const path of ['/rich-text/ajv', '/rich-text/typebox']) {
    const peer = new Peer(await connect(t, url(path)))
    t.equal((await peer.ask('save', invalid)).error.statusCode, 400, path)
    await t.rejects(ask(t, url(path), invalid), MISMATCH, path)
    t.equal(await ask(t, url(path), valid), 'saved', path)
  }
})

async function sendInvalidBurst (t: Test, url: string, path: string): Promise<Peer> {
  const peer = new Peer(await connect(t, url))
  for (let ref = 0; ref < BURST; ref++) peer.call(path, ref, {})
  return peer
}

void t.test('validates every call of an invalid burst without `handleInvalid`', async (t) => {
  const { url, validated } = await startApp(t, addComments)
  const peer = await sendInvalidBurst(t, url('/comments'), 'save')

  const replies = await peer.take(BURST)
  t.strictSame(replies.map(({ error }) => error.statusCode), Array(BURST).fill(400))
  t.equal(validated.length, BURST)
})

void t.test('validates only its first call with the printed `handleInvalid`', async (t) => {
  const { app, url, validated } = await startApp(t, addPrintedRoute)
  const { client } = await sendInvalidBurst(t, url('/comments'), 'preview')

  t.equal(await closeCodeOf(client), 1007)
  await until(() => app.websock.connections.size === 0)
  t.equal(validated.length, 1)
})

void t.test('the client then rejects the call despite `retry`, and reconnects', async (t) => {
  const { url, validated } = await startApp(t, addPrintedRoute)
  const client = connectClient(url('/comments'), { WebSocket })
  t.teardown(() => client.close())
  const api: any = createApi(client)
  const valid = { text: 'Hello', replies: [] }

  await t.rejects(api.preview({}, { retry: true }), { code: 'lost' })
  t.equal(await api.preview(valid), 'Hello')
  t.strictSame(validated, [{}, valid])
})
