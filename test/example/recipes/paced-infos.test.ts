// Runs the route of the recipe, and the changes to it that the recipe warns of.
import { EventEmitter, once } from 'node:events'
import { setImmediate as turn } from 'node:timers/promises'
import { compileFunction } from 'node:vm'
import { transformSync } from 'esbuild'
import { Type } from 'typebox'
import { typed, type WebsocketOptions } from '../../../src/index.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { connectManually } from '../../helpers/manual-link.ts'
import { closeFrame, text } from '../../helpers/raw.ts'
import { startUntyped, type Teardown, type UntypedRoute } from '../../helpers/server.ts'
import { pass } from '../../helpers/shutdown.ts'
import { gate, turns, until } from '../../helpers/until.ts'

const BLOCK = findCodeBlock('example/recipes/paced-infos.md', 'producer')
const POST = 'ws.post({ lines, producer })'
const WAIT_FOR_NEXT = "await once(producer, 'next', { signal })"
const ASK_FOR_NEXT = "void ws.drained().then(() => producer.emit('next'))"
const LINES = Array.from({ length: 50 }, (_, n) => String(n).padEnd(1000, '.'))
const MAX_BUFFERED_BYTES = 10_000

test('sends every line in order, with room for one info in the mailbox', async (t) => {
  const { client, received } = await startLog(t, { options: { maxMailboxInfos: 1 } })
  await until(() => received().length === LINES.length)
  t.strictSame(received(), LINES.map((html, from) => ({ from, html })))
  t.equal(client.closeCode, undefined)
})

test('a task that does not wait fills the mailbox', async (t) => {
  const { client } = await startLog(t, {
    edit: [WAIT_FOR_NEXT, ''], options: { maxMailboxInfos: 10 }
  })
  await until(() => client.closeCode !== undefined)
  t.equal(client.closeCode, 1013)
})

for (const slowPeer of ['close', 'wait'] as const) {
  test(`a stalled client delays only the task, with slowPeer: '${slowPeer}'`, async (t) => {
    const { client, seen, received } = await startStalled(t, { options: { slowPeer } })
    await client.send(text('hello'))
    t.equal(seen.messages, 1)
    t.ok(seen.batches < 10, `${seen.batches} batches were read`)

    await client.read()
    await until(() => received().length === LINES.length)
    t.strictSame(received().map(({ html }) => html), LINES)
  })
}

test('awaiting drained in handleInfo blocks the messages of a stalled client', async (t) => {
  const { client, seen } = await startStalled(t, {
    edit: [ASK_FOR_NEXT, "await ws.drained(); producer.emit('next')"]
  })
  await client.send(text('hello'))
  t.equal(seen.messages, 0)
  await client.read()
  await until(() => seen.messages === 1)
})

for (const [title, wait, endsAtOnce] of [
  ['a disconnect ends a task whose info is queued', WAIT_FOR_NEXT, true],
  ['without the signal, that task delays terminate', "await once(producer, 'next')", false]
] as const) {
  test(title, async (t) => {
    const highlighted = gate()
    const { client, seen } = await startLog(t, {
      edit: [WAIT_FOR_NEXT, wait], beforeHighlight: () => highlighted.opened
    })
    await until(() => seen.batches === 2)
    await client.send(closeFrame(1000))
    highlighted.open()
    await turns()
    t.strictSame([seen.isLogClosed, seen.isTerminated], [endsAtOnce, endsAtOnce])
  })
}

test('a shutdown ends the task of a stalled client after one second', async (t, clock) => {
  const { app, logs, seen } = await startStalled(t)
  void app.websock.drain()
  await pass(clock, 1100)
  t.equal(seen.isLogClosed, true)
  // The client does not answer the close frame.
  await pass(clock, 4000)
  t.equal(seen.isTerminated, true)
  t.strictSame(logs, [])
})

test('awaiting drained in the task delays a shutdown by terminateTimeoutMs', async (t, clock) => {
  const { app, seen } = await startStalled(t, {
    edit: [POST, `await ws.drained(); ${POST}`]
  })
  void app.websock.drain()
  await pass(clock, 4900)
  t.equal(seen.isTerminated, false)
  await pass(clock, 200)
  t.equal(seen.isTerminated, true)
})

test("with infoOverflow: 'drop', a dropped info stops the task", async (t) => {
  const highlighted = gate()
  const { seen, received } = await startLog(t, {
    // Another source of infos takes the only place in the mailbox.
    edit: [ASK_FOR_NEXT, `if (from === 0) ws.post({ lines: [], producer: new EventEmitter() })
      ${ASK_FOR_NEXT}`],
    options: { maxMailboxInfos: 1, infoOverflow: 'drop' },
    beforeHighlight: () => highlighted.opened
  })
  await until(() => seen.batches === 2)
  highlighted.open()
  await until(() => received().length === 2)
  await turns()
  t.strictSame([seen.batches, seen.isLogClosed], [2, false])
})

interface Variant {
  /** Replaces a statement of the recipe's code. */
  readonly edit?: readonly [statement: string, replacement: string]
  readonly options?: WebsocketOptions
  readonly beforeHighlight?: () => Promise<void>
}

/** Starts the route with a client that reads nothing, and waits until its buffer is half full. */
async function startStalled (t: Teardown, variant: Variant = {}) {
  const stalled = gate()
  const log = await startLog(t, {
    ...variant,
    options: { maxBufferedBytes: MAX_BUFFERED_BYTES, ...variant.options },
    beforeHighlight: () => stalled.opened
  })
  log.client.stopReading()
  stalled.open()
  await until(() => log.seen.batches > 5)
  await turns()
  return log
}

/** Starts the route on a log whose batches have one line each, and connects a client. */
async function startLog (t: Teardown, { edit, options = {}, beforeHighlight = turn }: Variant) {
  const seen = { batches: 0, messages: 0, isLogClosed: false, isTerminated: false }
  const route = evaluateRoute(edit, {
    async * readLog () {
      try {
        for (const line of LINES) {
          seen.batches++
          yield [line]
        }
      } finally {
        seen.isLogClosed = true
      }
    },
    async highlight (lines: string[]) {
      await beforeHighlight()
      return lines.join('\n')
    }
  })
  const { app, logs } = await startUntyped(t, {
    ...route,
    websocketOptions: options,
    websocketHandler: {
      ...route.websocketHandler,
      handleIn () { seen.messages++ },
      terminate () { seen.isTerminated = true }
    }
  })
  const client = await connectManually(t, app)
  const received = (): Array<{ from: number, html: string }> => client.frames()
    .filter(({ opcode }) => opcode === 1)
    .map(({ payload }) => JSON.parse(payload.toString()))
  return { app, logs, client, seen, received }
}

/** Returns the route options of the recipe. `declared` implements its declared functions. */
function evaluateRoute (edit: Variant['edit'], declared: object): UntypedRoute {
  const [statement, replacement] = edit ?? ['', '']
  if (!BLOCK.includes(statement)) throw new Error(`The recipe no longer has: ${statement}`)
  const source = BLOCK.replace(statement, replacement)
    .replaceAll(/^import .*$/gm, '')
    .replace("app.get('/log', ", 'return (')
  const scope = { EventEmitter, once, typed, Type, ...declared }
  const { code } = transformSync(source, { loader: 'ts' })
  return compileFunction(code, Object.keys(scope))(...Object.values(scope))
}
