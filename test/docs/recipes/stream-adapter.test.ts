// Runs the `Duplex` adapter as it is published.
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { Duplex, finished, PassThrough, pipeline, Readable, Transform, Writable } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Aedes } from 'aedes'
import { generate, parser, type Packet } from 'mqtt-packet'
import type { Test } from 'tap'
import { connect, type Client } from '../../helpers/client.ts'
import { findCodeBlock, readPage } from '../../helpers/manual/pages.ts'
import { pass } from '../../helpers/shutdown.ts'
import { testOnBothSockets as test, type Listen } from '../../helpers/sockets.ts'
import { FLOOD_BYTES, untilStalled } from '../../helpers/stalled-client.ts'
import { gate, turns, until } from '../../helpers/until.ts'
import { startPublishedRoute } from '../published-route.ts'

const PAGE = 'example/recipes/adapters.md'
const ADAPTER = findCodeBlock(PAGE, 'new Duplex')
const PREMATURE_CLOSE = 'Premature close'
const GRACE_PERIOD_MS = 5000
const STILL_IN_USE = 'destroying a stream that is still in use'
const CHUNK = Buffer.alloc(512 * 1024)

function start (t: Test, listen: Listen, serve: (stream: Duplex) => unknown, adapter = ADAPTER) {
  return startPublishedRoute(t, listen, adapter, { Duplex, finished, serve })
}

/** Returns a client and its stream, which nothing uses yet. */
async function startConnected (t: Test, listen: Listen, adapter = ADAPTER) {
  let stream!: Duplex
  const server = await start(t, listen, (given) => { stream = given }, adapter)
  const client = await connect(t, server.url)
  async function sendAndLeave (...messages: string[]): Promise<void> {
    for (const message of messages) client.send(message)
    client.close(1000)
    await server.untilAllClosed()
  }
  const warnings = () => server.logs.map(({ msg }) => msg)
  return { ...server, client, stream, sendAndLeave, warnings }
}

/** Runs a pipeline, and resolves with `complete` or the message of its error. */
async function outcomeOf (...streams: Array<Readable | Writable>): Promise<string> {
  let outcome: string | undefined
  pipeline(streams, (error) => { outcome = error?.message ?? 'complete' })
  await until(() => outcome !== undefined, 'the end of the pipeline')
  return outcome!
}

/** Takes a turn of the event loop for each chunk, like a file or a database. */
async function * readChunks (): AsyncIterable<Buffer> {
  for (let bytes = 0; bytes < FLOOD_BYTES; bytes += CHUNK.length) yield await nextTurn(CHUNK)
}

async function startStalledDownload (t: Test, listen: Listen) {
  const server = await startConnected(t, listen)
  const source = Readable.from(readChunks())
  server.client.socket.pause()
  const outcome = outcomeOf(source, server.stream)
  await untilStalled(server.app, () => source.readableLength > 0)
  return { ...server, outcome }
}

/** Pipes the input through a transform that saves and acknowledges it, once `disk` is open. */
function startSaving (stream: Duplex) {
  const disk = gate()
  let saved = ''
  const acknowledge = new Transform({
    transform (chunk, _encoding, done) {
      void disk.opened.then(turns).then(() => {
        saved += chunk
        done(null, 'ack')
      })
    }
  })
  return { disk, saved: () => saved, outcome: outcomeOf(stream, acknowledge, stream) }
}

// ── output

test('a client that stalls gets the whole download, and then 1000', async (t, listen, clock) => {
  const { client, outcome, logs, untilAllClosed } = await startStalledDownload(t, listen)
  client.socket.resume()
  t.equal((await client.closed).code, 1000)
  t.equal(client.received.length * CHUNK.length, FLOOD_BYTES)
  await untilAllClosed()
  await clock.advance(GRACE_PERIOD_MS)
  t.strictSame([await outcome, logs], ['complete', []])
})

test('a source that fails closes the connection with 1011', async (t, listen) => {
  const { client, stream } = await startConnected(t, listen)
  const source = new PassThrough()
  const outcome = outcomeOf(source, stream)
  source.write('row')
  t.equal(String(await client.next()), 'row')
  source.destroy(new Error('the database has restarted'))
  t.equal((await client.closed).code, 1011)
  t.equal(await outcome, 'the database has restarted')
})

test('a stalled client that drops does not leave its download waiting', async (t, listen) => {
  const { client, outcome } = await startStalledDownload(t, listen)
  client.socket.terminate()
  t.equal(await outcome, 'complete')
})

test('a piped process ends when its client leaves, or at a shutdown', async (t, listen, clock) => {
  const children: ChildProcess[] = []
  const { app, url, logs } = await start(t, listen, (stream) => {
    const child = spawn(process.execPath, ['-e', 'setInterval(() => console.log("line"), 5)'])
    t.teardown(() => child.kill())
    children.push(child)
    pipeline(child.stdout, stream, () => child.kill())
  })
  const [leaving, staying] = [await connect(t, url), await connect(t, url)]
  await Promise.all([leaving.next(), staying.next()])
  leaving.close(1001)
  await until(() => {
    const { open, closing } = app.websock.stats().routes['/']!.connections
    return open + closing === 1
  })
  await clock.advance(GRACE_PERIOD_MS)
  await until(() => children[0]!.killed)
  t.equal(children[1]!.killed, false)
  const closed = app.close()
  await pass(clock, 1100)
  t.equal((await staying.closed).code, 1012)
  await clock.runUntilSettled(closed)
  await clock.advance(GRACE_PERIOD_MS)
  await until(() => children.every((child) => (child.signalCode ?? child.exitCode) !== null))
  t.strictSame(logs.map(({ msg }) => msg), [STILL_IN_USE, STILL_IN_USE])
})

test('a library that only writes can do without the grace period', async (t, listen) => {
  const [, line] = /only writes, .+ `(.+)`/.exec(readPage(PAGE))!
  const adapter = ADAPTER.replace(/const gracePeriodMs.+clearTimeout\(timer\)\)/s, line!)
  const { stream, sendAndLeave, logs } = await startConnected(t, listen, adapter)
  const outcome = outcomeOf(new PassThrough(), stream)
  await sendAndLeave('unread')
  t.strictSame([await outcome, logs], [PREMATURE_CLOSE, []])
})

test('a fast source lets the event loop run after the close', async (t, listen) => {
  const { stream, sendAndLeave } = await startConnected(t, listen)
  await sendAndLeave()
  let chunks = 0
  const source = new Readable({
    highWaterMark: 0,
    read () { this.push(++chunks < 100 ? CHUNK : null) }
  })
  const outcome = outcomeOf(source, stream)
  await nextTurn()
  t.ok(chunks < 5, `${chunks} chunks in one turn`)
  t.equal(await outcome, 'complete')
})

// ── input

test('a library that writes after the close can still read all input', async (t, listen) => {
  const { stream, sendAndLeave } = await startConnected(t, listen)
  await sendAndLeave('a', 'b', 'c')
  stream.write('welcome')
  await turns()
  t.equal((await stream.toArray()).join(''), 'abc')
})

test('a library that starts to read after the close sees the end', async (t, listen) => {
  const { stream, sendAndLeave } = await startConnected(t, listen)
  await sendAndLeave()
  await turns()
  let hasEnded = false
  stream.resume().on('end', () => { hasEnded = true })
  await turns()
  t.equal(hasEnded, true)
})

test('a library that leaves its loop early can close with 1000', async (t, listen) => {
  const { client, stream } = await startConnected(t, listen)
  client.send('quit')
  for await (const chunk of stream.iterator({ destroyOnReturn: false })) {
    if (String(chunk) === 'quit') break
  }
  stream.end('bye')
  t.strictSame([String(await client.next()), (await client.closed).code], ['bye', 1000])
})

test('a write after the close does not interrupt a slow sink', async (t, listen) => {
  const { stream, sendAndLeave } = await startConnected(t, listen)
  const disk = gate()
  let stored = ''
  const outcome = outcomeOf(stream, new Writable({
    write (chunk, _encoding, done) {
      stored += chunk
      void disk.opened.then(() => done())
    }
  }))
  await sendAndLeave('a', 'b', 'c')
  stream.write('status')
  await turns()
  disk.open()
  t.strictSame([await outcome, stored], ['complete', 'abc'])
})

test('a library that replies to each line handles them all after the close', async (t, listen) => {
  const { stream, sendAndLeave } = await startConnected(t, listen)
  await sendAndLeave('a\n', 'b\n', 'c\n')
  const lines: string[] = []
  for await (const line of createInterface({ input: stream })) {
    await turns()
    t.error(await new Promise((resolve) => stream.write('ack', resolve)))
    lines.push(line)
  }
  t.strictSame(lines, ['a', 'b', 'c'])
})

test('a library that does not read pauses the client, and loses nothing', async (t, listen) => {
  const { client, stream } = await startConnected(t, listen)
  for (let chunks = 0; chunks < 8; chunks++) client.send(CHUNK)
  client.close(1000)
  await until(() => stream.readableLength > 0)
  await turns()
  t.equal(stream.readableLength, CHUNK.length)
  t.equal(Buffer.concat(await stream.toArray()).length, 8 * CHUNK.length)
})

// ── grace period

test('a transform handles all input within the grace period', async (t, listen, clock) => {
  const { stream, sendAndLeave, logs } = await startConnected(t, listen)
  const { disk, saved, outcome } = startSaving(stream)
  await sendAndLeave('a', 'b', 'c', 'd')
  await clock.advance(GRACE_PERIOD_MS - 1)
  disk.open()
  t.strictSame([await outcome, saved()], ['complete', 'abcd'])
  await clock.advance(1)
  t.strictSame(logs, [])
})

test('a transform that takes longer is stopped with a warning', async (t, listen, clock) => {
  const { stream, sendAndLeave, warnings } = await startConnected(t, listen)
  const { outcome } = startSaving(stream)
  await sendAndLeave('a', 'b')
  await clock.advance(GRACE_PERIOD_MS)
  t.strictSame([await outcome, warnings()], [PREMATURE_CLOSE, [STILL_IN_USE]])
})

for (const [rest, messages] of [['more input', ['b']], ['the end of its input', []]] as const) {
  test(`a slow sink that has yet to read ${rest} is destroyed too`, async (t, listen, clock) => {
    const { stream, sendAndLeave, warnings } = await startConnected(t, listen)
    const sink = new Writable({ highWaterMark: 1, write () {} })
    const outcome = outcomeOf(stream, sink)
    await sendAndLeave('a', ...messages)
    await clock.advance(GRACE_PERIOD_MS)
    t.strictSame([sink.destroyed, warnings()], [true, [STILL_IN_USE]])
    t.equal(await outcome, 'The grace period has ended')
  })
}

test('the end of the grace period fails a paused readline', async (t, listen, clock) => {
  const { stream, sendAndLeave } = await startConnected(t, listen)
  const errors: string[] = []
  createInterface({ input: stream }).pause().on('error', ({ message }) => errors.push(message))
  await sendAndLeave('unread\n')
  await clock.advance(GRACE_PERIOD_MS)
  t.strictSame(errors, ['The grace period has ended'])
})

test('a longer grace period lets that transform finish', async (t, listen, clock) => {
  const adapter = ADAPTER.replace(/gracePeriodMs = \d+/, '$& * 3')
  const { stream, sendAndLeave, logs } = await startConnected(t, listen, adapter)
  const { disk, saved, outcome } = startSaving(stream)
  await sendAndLeave('a', 'b')
  await clock.advance(2 * GRACE_PERIOD_MS)
  disk.open()
  t.strictSame([await outcome, saved(), logs], ['complete', 'ab', []])
})

test('a library that still writes is stopped with a warning', async (t, listen, clock) => {
  const { stream, sendAndLeave, warnings } = await startConnected(t, listen)
  await sendAndLeave()
  stream.write('status')
  await clock.advance(GRACE_PERIOD_MS)
  t.strictSame([stream.destroyed, warnings()], [true, [STILL_IN_USE]])
})

test('unread input is dropped with a warning', async (t, listen, clock) => {
  const { stream, sendAndLeave, warnings } = await startConnected(t, listen)
  await sendAndLeave('unread')
  await clock.advance(GRACE_PERIOD_MS)
  t.strictSame([stream.destroyed, warnings()], [true, [STILL_IN_USE]])
})

test('a library that has destroyed its stream causes no warning', async (t, listen, clock) => {
  const { stream, sendAndLeave, logs } = await startConnected(t, listen)
  await sendAndLeave('unread')
  stream.write('rejected')
  stream.destroy()
  await clock.advance(GRACE_PERIOD_MS)
  t.strictSame(logs, [])
})

test('an idle stream is destroyed without a warning', async (t, listen, clock) => {
  const { client, stream, sendAndLeave, logs } = await startConnected(t, listen)
  stream.resume().write('welcome')
  await client.next()
  await sendAndLeave('a')
  await clock.advance(GRACE_PERIOD_MS)
  t.strictSame([stream.destroyed, logs], [true, []])
})

// ── a `serve` that rejects

test('a rejection is logged, and closes only its connection with 1011', async (t, listen) => {
  const { url, logs } = await start(t, listen, async (stream) => {
    for await (const line of createInterface({ input: stream })) {
      if (line === 'invalid') throw new Error('an invalid line')
      stream.write('saved')
    }
  })
  const [failing, other] = [await connect(t, url), await connect(t, url)]
  failing.send('invalid\n')
  t.equal((await failing.closed).code, 1011)
  other.send('valid\n')
  t.equal(String(await other.next()), 'saved')
  t.strictSame(logs.map(({ msg }) => msg), ['an invalid line'])
})

test('a rejection after the end of the stream loses no output', async (t, listen) => {
  const { url, logs } = await start(t, listen, async (stream) => {
    for (let chunks = 0; chunks < 8; chunks++) stream.write(CHUNK)
    stream.end()
    throw new Error('the cleanup has failed')
  })
  const client = await connect(t, url)
  t.strictSame([(await client.closed).code, client.received.length], [1000, 8])
  t.strictSame(logs.map(({ msg }) => msg), ['the cleanup has failed'])
})

test('a rejection at the end of the grace period is logged', async (t, listen, clock) => {
  const disk = gate()
  const { url, logs, untilAllClosed } = await start(t, listen, async (stream) => {
    await disk.opened
    await stream.toArray()
  })
  const client = await connect(t, url)
  client.send('unread')
  client.close(1000)
  await untilAllClosed()
  await clock.advance(GRACE_PERIOD_MS)
  disk.open()
  await turns()
  t.strictSame(logs.map(({ msg }) => msg), [STILL_IN_USE, 'The grace period has ended'])
})

// ── aedes

const publish = (payload: string | Buffer): Buffer =>
  generate({ cmd: 'publish', topic: 'news', payload, qos: 0, dup: false, retain: false })

/** Starts aedes with a subscriber of `news`, and a publisher whose will is `gone`. */
async function startBroker (t: Test, listen: Listen) {
  const broker = await Aedes.createBroker()
  t.teardown(() => new Promise<void>((resolve) => broker.close(resolve)))
  const server = await start(t, listen, (stream) => broker.handle(stream))
  const [subscriber, publisher] = [await connect(t, server.url), await connect(t, server.url)]
  const packets = collectPackets(subscriber)
  const will = { topic: 'news', payload: Buffer.from('gone') }
  publisher.send(generate({ cmd: 'connect', clientId: 'publisher', will }))
  await once(broker, 'clientReady')
  subscriber.send(generate({ cmd: 'connect', clientId: 'subscriber' }))
  subscriber.send(
    generate({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'news', qos: 0 }] })
  )
  await until(() => packets.some(({ cmd }) => cmd === 'suback'))
  const news = (): string[] =>
    packets.flatMap((packet) => packet.cmd === 'publish' ? [String(packet.payload)] : [])
  return { ...server, broker, publisher, news }
}

function collectPackets (client: Client): Packet[] {
  const packets: Packet[] = []
  const packetParser = parser().on('packet', (packet) => packets.push(packet))
  client.socket.on('message', (bytes: Buffer) => packetParser.parse(bytes))
  return packets
}

test('aedes delivers the last messages of a client that leaves', async (t, listen) => {
  const { publisher, news, logs } = await startBroker(t, listen)
  const readings = Array.from({ length: 50 }, (_, number) => String(number))
  for (const reading of readings) publisher.send(publish(reading))
  publisher.send(generate({ cmd: 'disconnect' }))
  publisher.close(1000)
  await until(() => news().length >= readings.length)
  t.strictSame([news(), logs], [readings, []])
})

test('aedes closes with 1000 after a DISCONNECT packet', async (t, listen) => {
  const { publisher } = await startBroker(t, listen)
  publisher.send(generate({ cmd: 'disconnect' }))
  t.equal((await publisher.closed).code, 1000)
})

test('aedes publishes the will of a client that drops', async (t, listen) => {
  const { broker, publisher, news } = await startBroker(t, listen)
  publisher.socket.terminate()
  await until(() => news().length > 0)
  t.strictSame([news(), broker.connectedClients], [['gone'], 1])
})

test('aedes delivers a packet above maxBufferedBytes, and the next one', async (t, listen) => {
  const { publisher, news, logs } = await startBroker(t, listen)
  const packet = publish(Buffer.alloc(2_000_000))
  for (let offset = 0; offset < packet.length; offset += CHUNK.length) {
    publisher.send(packet.subarray(offset, offset + CHUNK.length))
  }
  publisher.send(publish('next'))
  await until(() => news().length === 2)
  t.strictSame([news().map(({ length }) => length), logs], [[2_000_000, 4], []])
})
