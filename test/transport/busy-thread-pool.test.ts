// A compressed message must not wait for unrelated work in Node's thread pool.
import { createHook } from 'node:async_hooks'
import { execFileSync } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { mock } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { constants, inflateRawSync } from 'node:zlib'
import t, { type Test } from 'tap'
import { createFolder } from '../helpers/brokers.ts'
import { skipOnWindows } from '../helpers/browser.ts'
import type { ServerFrame } from '../helpers/frames.ts'
import { connectRaw, handshake } from '../helpers/raw.ts'
import { startRoute } from '../helpers/server.ts'

const THREADS = Number(process.env['UV_THREADPOOL_SIZE'] ?? 4)
const skip = skipOnWindows('A named pipe')

const textOf = (n: number): string => `${n} `.padEnd(100_000, 'compressible ')

/** Connects a client with compression. `send` sends messages to it. */
async function start (t: Test) {
  let send = (_messages: string[]): void => {}
  const { port } = await startRoute(t, {
    init (_args, ws) { send = (messages) => { ws.send(messages) } }
  }, { compress: true, maxBufferedBytes: 10_000_000 })
  // The client of `ws` would need the thread pool to decompress.
  const client = await connectRaw(t, port)
  client.write(handshake('/', { 'Sec-WebSocket-Extensions': 'permessage-deflate' }))
  await client.until(() => client.text.includes('\r\n\r\n'))
  return { client, send: (messages: string[]) => send(messages) }
}

void t.test('sends large messages in order while all threads are blocked', { skip }, async (t) => {
  const { client, send } = await start(t)
  const expected = [textOf(1), textOf(2), 'small', textOf(3), textOf(4)]

  await withBlockedThreads(t, async () => {
    send(expected)
    const counts = await countCompressionsPerTurn(() => client.frames().length === expected.length)
    t.equal(Math.max(...counts), 1, 'the main thread yields after each large message')
  })
  // The threads compress it after the messages that they received earlier.
  send([textOf(5)])
  await client.until(() => client.frames().length > expected.length)

  t.strictSame(client.frames().map(decompress), [...expected, textOf(5)])
  t.ok(client.size < 10_000, 'the messages were compressed')
})

void t.test('the main thread and the thread pool share an overdue burst', async (t) => {
  const { client, send } = await start(t)
  const expected = Array.from({ length: 60 }, (_, n) => textOf(n))
  mock.timers.enable({ apis: ['setTimeout'] })
  t.teardown(() => mock.timers.reset())

  send(expected)
  mock.timers.tick(100)
  const counts = await countCompressionsPerTurn(() => client.frames().length === expected.length)
  mock.timers.reset()

  const total = counts.reduce((sum, count) => sum + count)
  t.ok(total <= expected.length, `${total} compressions after the first two had started`)
  t.strictSame(client.frames().map(decompress), expected)
})

/** Occupies each thread with opening a named pipe, which blocks until the pipe has a writer. */
async function withBlockedThreads (t: Test, run: () => Promise<void>): Promise<void> {
  const pipe = join(createFolder(t), 'pipe')
  execFileSync('mkfifo', [pipe])
  const opening = Array.from({ length: THREADS }, () => open(pipe, 'r'))
  try {
    await run()
  } finally {
    const writer = openSync(pipe, 'w')
    for (const reader of await Promise.all(opening)) await reader.close()
    closeSync(writer)
  }
}

/** Returns the number of compressions that started in each turn that had any. */
async function countCompressionsPerTurn (isDone: () => boolean): Promise<number[]> {
  const counts: number[] = []
  let count = 0
  const hook = createHook({ init (_id, type) { if (type === 'ZLIB') count++ } }).enable()
  const deadline = performance.now() + 20_000
  while (!isDone() && performance.now() < deadline) {
    count = 0
    await turn()
    if (count > 0) counts.push(count)
  }
  hook.disable()
  return counts
}

function decompress ({ compressed, payload }: ServerFrame): string {
  const options = { finishFlush: constants.Z_SYNC_FLUSH }
  return String(compressed ? inflateRawSync(payload, options) : payload)
}
