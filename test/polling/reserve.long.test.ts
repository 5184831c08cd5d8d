// The memory of connections that cost their clients no socket.
import { connect as connectHttp2 } from 'node:http2'
import os from 'node:os'
import v8 from 'node:v8'
import type { Test } from 'tap'
import { typed, type WebsocketOptions } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { captureBuiltin } from '../helpers/builtins.ts'
import { binary, frame, text } from '../helpers/frames.ts'
import { test } from '../helpers/frozen-clock.ts'
import {
  dial, headOf, openSocket, RawConnection, startPolling, textsOf, TYPE
} from '../helpers/polling/server.ts'
import { procedure } from '../helpers/procedures/server.ts'
import { echo, type Handler, type ServerOptions, type TestServer } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'

const SEND_BYTES = 64 * 1024
/** With the 16 KiB of its connection, it takes a little less than a sixteenth of the reserve. */
const LARGE = binary(Buffer.alloc(1_000_000))
const UNFINISHED = LARGE.subarray(0, -1)
/** Takes as much once it is a string, because one such character makes each take two bytes. */
const WIDE = text('€'.padEnd(500_000, 'x'))

/**
 * Starts a server whose heap seems so small that the reserve has its minimum of 16 MiB. With the
 * default `memoryMib`, an unsent byte counts like any other.
 */
function start (
  t: Test, handler: Handler = echo, options?: WebsocketOptions, server?: ServerOptions,
  memoryMib = 64
): Promise<TestServer> {
  captureBuiltin(t, os, 'totalmem', () => memoryMib * 2 ** 20)
  captureBuiltin(t, v8, 'getHeapStatistics', () => ({ heap_size_limit: 0 }))
  return startPolling(t, handler, options, server)
}

async function upload (connection: RawConnection, bytes: Buffer, from = 0): Promise<void> {
  for (let offset = from; offset < bytes.length; offset += SEND_BYTES) {
    const { status } = await connection.send(offset, bytes.subarray(offset, offset + SEND_BYTES))
    if (status !== 200) throw new Error(`a send got ${status}`)
  }
}

/** Opens connections one after another, sends the bytes on each, and never polls. */
async function flood (url: string, count: number, bytes: Buffer): Promise<RawConnection[]> {
  const connections: RawConnection[] = []
  while (connections.length < count) {
    const connection = await RawConnection.open(url)
    await upload(connection, bytes)
    connections.push(connection)
  }
  await turns()
  return connections
}

const countOpen = ({ app }: TestServer): number | undefined =>
  app.websock.stats().routes['/']?.connections.open

/** An empty `send` changes nothing. */
const isOpen = async (connection: RawConnection): Promise<boolean> =>
  (await connection.send(0, Buffer.alloc(0))).status === 200

/** Resolves when one of two polls is held, which shows in the end of the other. */
async function holdPoll (connection: RawConnection): Promise<{ answered: Promise<unknown> }> {
  const polls = [connection.poll(0), connection.poll(0)]
  await Promise.race(polls)
  return { answered: Promise.all(polls) }
}

test('a flood of opens closes its own oldest connections, and no real client', async (t) => {
  const server = await start(t)
  const real = dial(t, server.url('/'))
  await real.opened()
  const [oldest] = await flood(server.http('/'), 1100, Buffer.alloc(0))
  t.equal(countOpen(server), 1024 + 1)
  t.equal((await oldest!.poll(0)).status, 410)
  t.equal(server.logs.filter(({ msg }) => msg.includes('reserve of memory')).length, 1)

  const newcomer = dial(t, server.url('/'))
  for (const { client, messages, codes } of [real, newcomer]) {
    client.send({ n: 1 })
    await until(() => messages.length === 1)
    t.strictSame(codes, [])
  }
})

function never (t: Test): Promise<void> {
  const { opened, open } = gate()
  t.teardown(open)
  return opened
}

const RETAINED: Readonly<Record<string, (t: Test) => readonly [Handler, Buffer]>> = {
  'an unfinished frame': () => [echo, UNFINISHED],
  fragments: () => [echo, frame(2, Buffer.alloc(1_000_000), { fin: false })],
  'a message that waits for init': (t) => [{ ...echo, init: () => never(t) }, WIDE],
  'a message in its callback': (t) => [{ handleIn: () => never(t) }, WIDE],
  'many small queued messages':
    (t) => [{ handleIn: () => never(t) }, Buffer.concat(Array(1000).fill(text('x'.repeat(375))))],
  subscriptions: () => [
    { handleIn: ({ data }, _state, ws) => { ws.subscribe(`room:${data}`) } },
    Buffer.concat(Array.from({ length: 980 }, (_, room) => text(String(room))))
  ],
  'a reply': () => [{ handleIn: (_message, _state, ws) => ws.push('x'.repeat(950_000)) }, text('')]
}

for (const [name, build] of Object.entries(RETAINED)) {
  test(`the reserve counts ${name}`, async (t) => {
    const [handler, bytes] = build(t)
    const server = await start(t, handler)
    const connections = await flood(server.http('/'), 18, bytes)
    const areOpen = await Promise.all(connections.map(isOpen))
    t.strictSame(areOpen, [false, false, ...Array(16).fill(true)])
  })
}

test('the reserve counts joins', async (t) => {
  const room = procedure.join({ message: typed(), handler () {} })
  const server = await start(t, { procedures: { room } } as Handler)
  const joins = Array.from({ length: 275 }, (_, ref) =>
    text(JSON.stringify({ $call: 'room', kind: 'join', ref })))
  await flood(server.http('/'), 18, Buffer.concat(joins))
  t.equal(countOpen(server), 16)
})

test('the reserve counts broadcasts that are queued behind a full response', async (t) => {
  const server = await start(t, { init: (_args, ws) => { ws.subscribe('all') } })
  await flood(server.http('/'), 18, Buffer.alloc(0))
  for (let count = 0; count < 20; count++) {
    server.app.websock.broadcast('all', 'x'.repeat(47_000))
    await turns()
  }
  t.equal(countOpen(server), 16)
})

test("unsent bytes may take a quarter of the machine's memory", async (t) => {
  const snapshot: Handler = { init: (_args, ws) => ws.push('x'.repeat(950_000)) }
  const server = await start(t, snapshot, {}, {}, 256)
  await flood(server.http('/'), 60, Buffer.alloc(0))
  t.equal(countOpen(server), 60, 'nearly four times the reserve')
  await flood(server.http('/'), 10, Buffer.alloc(0))
  t.equal(countOpen(server), 66)
})

test('a single connection may exceed the reserve', async (t) => {
  const server = await start(t, { init: (_args, ws) => ws.push('x'.repeat(20_000_000)) })
  const [connection] = await flood(server.http('/'), 1, Buffer.alloc(0))
  t.equal((await connection!.poll(0)).status, 200)
})

test('a slow upload survives a flood, also between two polls', async (t, clock) => {
  const server = await start(t, {
    handleIn: ({ data }, _state, ws) => ws.push(`got ${data.length}`)
  }, { heartbeatIntervalMs: 0 })
  const [slow] = await flood(server.http('/'), 1, UNFINISHED)
  const { answered } = await holdPoll(slow!)
  await flood(server.http('/'), 17, UNFINISHED)
  await clock.advance(20_000)
  await answered
  await clock.advance(19_000)
  await flood(server.http('/'), 17, UNFINISHED)
  await upload(slow!, LARGE, UNFINISHED.length)
  t.strictSame(textsOf(await slow!.poll(0)), ['got 1000000'])
})

test('a connection is spared only for as long as its polls have been held', async (t, clock) => {
  const server = await start(t)
  const connection = await RawConnection.open(server.http('/'))
  const { answered } = await holdPoll(connection)
  await clock.advance(1000)
  await connection.send(0, text('one'))
  await answered
  await clock.advance(1000)
  await flood(server.http('/'), 17, UNFINISHED)
  t.notOk(await isOpen(connection))
})

test('a broadcast above the reserve closes no client that has been polling', async (t, clock) => {
  const server = await start(t, { init: (_args, ws) => { ws.subscribe('all') } })
  const connections = await flood(server.http('/'), 20, Buffer.alloc(0))
  const polls = await Promise.all(connections.map(holdPoll))
  await clock.advance(1000)
  server.app.websock.broadcast('all', 'x'.repeat(1_000_000))
  await Promise.all(polls.map(({ answered }) => answered))
  t.equal(countOpen(server), 20)
})

test('an aborted poll protects nothing', async (t) => {
  const server = await start(t)
  const connection = await RawConnection.open(server.http('/'))
  const { answered } = await holdPoll(connection)
  const { socket } = openSocket(t, server.port)
  socket.write(`${headOf(42)}poll ${connection.token} 0`)
  await answered
  socket.destroy()
  await flood(server.http('/'), 20, UNFINISHED)
  t.notOk(await isOpen(connection))
})

test('a client whose connection is closed for the reserve learns what is in doubt', async (t) => {
  const saving = gate()
  const server = await start(t, { handleIn () { saving.open() } })
  const polls = gate()
  const { fetch } = globalThis
  t.capture(globalThis, 'fetch', async (url: string, init: RequestInit) => {
    const command = Buffer.from(init.body as Uint8Array).toString()
    if (command.startsWith('poll') && !command.endsWith(' 0')) await polls.opened
    return await fetch(url, init)
  })
  const lost: unknown[] = []
  const onLost = (message: unknown, reason: string): void => { lost.push([message, reason]) }
  const { client, codes, opened } = dial(t, server.url('/'), undefined, { onLost })
  await opened()
  client.send({ n: 1 })
  await saving.opened
  await flood(server.http('/'), 17, UNFINISHED)
  polls.open()
  await until(() => lost.length > 0)
  t.strictSame([codes[0], lost], [1006, [[{ n: 1 }, 'unconfirmed']]])
})

for (const isForwarded of [false, true]) {
  const title = `one HTTP/2 session protects eight connections${isForwarded ? ' of a peer' : ''}`

  test(title, async (t, clock) => {
    const network = new MemoryNetwork()
    const entry = await start(t, echo, {}, {
      fastify: { http2: true } as object, websock: { engine: network.createEngine() }
    })
    const owner = isForwarded
      ? await startPolling(t, echo, {}, { websock: { engine: network.createEngine() } })
      : entry
    const nodes = [entry, owner].map(({ app }) => app.websock.engineReady())
    await clock.runUntilSettled(Promise.all(nodes))
    const session = connectHttp2(entry.http('/'))
    t.teardown(() => session.destroy())
    async function ask (body: string | Buffer): Promise<string> {
      const stream = session.request({ ':method': 'POST', accept: TYPE })
      return String(Buffer.concat(await stream.end(body).toArray()))
    }
    const polls: Array<Promise<string>> = []
    while (polls.length < 30) {
      const token = isForwarded
        ? (await RawConnection.open(owner.http('/'))).token
        : (await ask('open ')).trim()
      polls.push(ask(`poll ${token} 0`))
      for (let offset = 0; offset < UNFINISHED.length; offset += SEND_BYTES) {
        const bytes = UNFINISHED.subarray(offset, offset + SEND_BYTES)
        await ask(Buffer.concat([Buffer.from(`send ${token} ${offset}\n`), bytes]))
      }
    }
    t.equal(countOpen(owner), 8 + 16)
    await clock.advance(20_000)
    await Promise.all(polls)
  })
}
