import type { Test } from 'tap'
import type { WebsockOptions } from '../../../src/index.ts'
import { exactTest as test } from '../../helpers/frozen-clock.ts'
import { connectManually, startManual, type ManualClient } from '../../helpers/manual-link.ts'
import { RawConnection, startPolling, textsOf } from '../../helpers/polling/server.ts'
import { storeRoute } from '../../helpers/procedures/store-route.ts'
import { closeFrame, frame, text } from '../../helpers/raw.ts'
import { startServer } from '../../helpers/server.ts'

const PING = frame(9, '')
const CHUNK_BYTES = 65_536

/**
 * Sends a last message and closes. Both leave the process immediately, as they do into the buffers
 * of a kernel or a proxy, so the server cannot see how far the client has read.
 */
async function startClosed (t: Test, options: WebsockOptions = {}) {
  const started = await startManual(t, options, {}, { level: 'info' })
  started.ws.send('last')
  started.ws.close(4000)
  const findEntry = () => started.logs.find(({ msg }) => msg === 'websocket closed')
  const countTimeouts = () => started.app.websock.stats().routes['/']?.timeouts
  return { ...started, findEntry, countTimeouts }
}

function keepPinging (t: Test, client: ManualClient): void {
  const timer = setInterval(() => client.write(PING), 10_000)
  t.teardown(() => clearInterval(timer))
}

test('a silent client has as long to answer a close as to answer a ping', async (t, clock) => {
  const { client, findEntry, countTimeouts } = await startClosed(t)
  await clock.advance(50_000)
  t.notOk(client.isDestroyed)
  await client.send(closeFrame(4000))
  client.socket.end()
  await clock.runUntil(() => client.isDestroyed)
  t.hasStrict(findEntry(), { code: 4000, closeUnconfirmed: undefined })
  t.hasStrict(countTimeouts(), { close: 0, dead: 0 })
})

test('a dead client is released, and its close is logged as unconfirmed', async (t, clock) => {
  const { client, logs, findEntry, countTimeouts } = await startClosed(t)
  t.equal(await clock.runUntil(() => client.isDestroyed), 55_000)
  t.hasStrict(findEntry(), { type: 'normal', code: 4000, closeUnconfirmed: true })
  t.hasStrict(countTimeouts(), { close: 1, dead: 0 })
  t.strictSame(logs.filter(({ level }) => level > 30), [])
})

test('calls and joins are counted as ended before the client answers', async (t, clock) => {
  const { app } = await startServer(t, (app) => { app.get('/', storeRoute) })
  const client = await connectManually(t, app)
  const join = { $call: 'watch', kind: 'join', ref: 1, input: { aisle: 'tea' } }
  await client.send(text(JSON.stringify(join)))
  await client.send(text(JSON.stringify({ $call: 'quit', ref: 2 })))
  const getStats = () => app.websock.stats().routes['/']
  const expected = {
    joins: { watch: { active: 0, ended: { closed: 1 } } },
    requests: { quit: { unanswered: 1 } },
    procedures: { quit: { active: 0, ms: 0 } }
  }
  t.hasStrict(getStats(), { ...expected, connections: { closing: 1 } })
  await clock.runUntil(() => client.isDestroyed)
  t.hasStrict(getStats(), { ...expected, connections: { closing: 0 } })
})

test('a client that is reset before it answers is logged as unconfirmed', async (t, clock) => {
  const { client, findEntry } = await startClosed(t)
  client.reset()
  await clock.runUntil(() => findEntry() !== undefined)
  t.hasStrict(findEntry(), { code: 4000, closeUnconfirmed: true })
})

for (const [kilobytes, limitMs] of [[0, 60_000], [100, 160_000], [900, 600_000]] as const) {
  test(`pings delay a close after ${kilobytes} kB by ${limitMs} ms`, async (t, clock) => {
    const { client, ws, logs } = await startManual(t, {}, {}, { level: 'info' })
    keepPinging(t, client)
    if (kilobytes > 0) ws.send(Buffer.alloc(kilobytes * 1000))
    await clock.advance(1)
    ws.close(4000)
    t.equal(await clock.runUntil(() => client.isDestroyed, 700_000), limitMs)
    t.hasStrict(logs.find(({ msg }) => msg === 'websocket closed'), { closeUnconfirmed: true })
  })
}

test('a slow peer that pings does not keep its buffer after the close', async (t, clock) => {
  const { client, reasons } = await startManual(t, {}, {
    handleIn: (_message, _state, ws) => ws.push(Buffer.alloc(20_000_000))
  })
  client.stopReading()
  await client.send(text('go'))
  keepPinging(t, client)
  await clock.runUntil(() => reasons.length > 0)
  t.hasStrict(reasons, [{ code: 1013 }])
  t.equal(await clock.runUntil(() => client.isDestroyed, 700_000), 5_000)
})

test('a silent client that keeps reading receives everything', async (t, clock) => {
  const { client, ws } = await startManual(t)
  client.stopReading()
  ws.send(Buffer.alloc(4 * CHUNK_BYTES))
  ws.close(4000)
  while (client.closeCode === undefined && !client.isDestroyed) {
    await clock.advance(40_000)
    await client.read(1)
  }
  t.equal(client.frames()[0]?.payload.length, 4 * CHUNK_BYTES)
  t.equal(client.closeCode, 4000)
})

test('a polling client that is 30 s late receives everything', async (t, clock) => {
  const { http } = await startPolling(t, {
    handleIn: (_message, _state, ws) => ws.stop('normal', 4000, 'last')
  })
  const connection = await RawConnection.open(http('/'))
  await connection.send(0, text('go'))
  await clock.advance(30_000)
  const answer = await connection.poll(0)
  t.equal(textsOf(answer)[0], 'last')
  t.equal(answer.body.readUInt16BE(answer.body.length - 2), 4000)
})

test('a dead client is released although its connection was paused', async (t, clock) => {
  const { client, ws } = await startManual(t)
  ws.pause()
  ws.close()
  t.equal(await clock.runUntil(() => client.isDestroyed), 55_000)
})

test('idleTimeoutMs does not shorten a close', async (t, clock) => {
  const { client, countTimeouts } = await startClosed(t, { idleTimeoutMs: 10_000 })
  t.equal(await clock.runUntil(() => client.isDestroyed), 55_000)
  t.hasStrict(countTimeouts(), { idle: 0 })
})

for (const [what, bytes] of Object.entries({
  'an invalid frame': frame(3, ''),
  'a flood': Buffer.concat([text('x'.repeat(600_000)), text('x'.repeat(600_000))])
})) {
  test(`${what} ends the wait`, async (t, clock) => {
    const { client } = await startClosed(t)
    await clock.advance(20_000)
    await client.send(bytes)
    t.equal(await clock.runUntil(() => client.isDestroyed), 5_000)
  })
}

for (const options of [
  { closeTimeoutMs: 5_000 }, { heartbeatIntervalMs: 0 }, { heartbeatTimeoutMs: 0 }
]) {
  test(`the wait is fixed with ${JSON.stringify(options)}`, async (t, clock) => {
    const { client } = await startClosed(t, options)
    t.equal(await clock.runUntil(() => client.isDestroyed), 5_000)
  })
}

for (const limit of ['maxConnections', 'maxConnectionsPerKey']) {
  test(`a closing socket yields its slot in ${limit}`, async (t, clock) => {
    const { app, client, findEntry, countTimeouts } = await startClosed(t, { [limit]: 1 })
    keepPinging(t, client)
    await clock.advance(4_000)
    t.not((await connectManually(t, app)).status, 101)
    await clock.advance(20_000)
    t.notOk(client.isDestroyed)
    t.equal((await connectManually(t, app)).status, 101)
    t.ok(client.isDestroyed)
    t.not((await connectManually(t, app)).status, 101)
    t.hasStrict(findEntry(), { code: 4000, closeUnconfirmed: true })
    t.hasStrict(countTimeouts(), { close: 1 })
  })
}

test('a closing socket does not yield its slot to another key', async (t, clock) => {
  const { app, client } = await startClosed(t, {
    maxConnectionsPerKey: { max: 1, key: ({ headers }) => String(headers['x-user']) }
  })
  await clock.advance(20_000)
  t.equal((await connectManually(t, app, { 'x-user': 'bob' })).status, 101)
  t.equal((await connectManually(t, app, { 'x-user': 'bob' })).status, 429)
  t.notOk(client.isDestroyed)
})

test('a request that its key rejects takes the slot of no other client', async (t, clock) => {
  const { app, client } = await startClosed(t, {
    maxConnections: 2,
    maxConnectionsPerKey: { max: 1, key: ({ headers }) => String(headers['x-user']) }
  })
  await clock.advance(20_000)
  t.equal((await connectManually(t, app, { 'x-user': 'bob' })).status, 101)
  t.equal((await connectManually(t, app, { 'x-user': 'bob' })).status, 429)
  t.notOk(client.isDestroyed)
})

test('a closing socket delays app.close() by at most 5 s', async (t, clock) => {
  const { app, client, findEntry } = await startClosed(t)
  keepPinging(t, client)
  await clock.advance(20_000)
  t.equal(await clock.runUntilSettled(app.close()), 5_000)
  t.hasStrict(findEntry(), { code: 4000, closeUnconfirmed: true })
})
