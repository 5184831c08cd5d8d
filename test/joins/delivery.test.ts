import { decode, encode } from '@msgpack/msgpack'
import t from 'tap'
import { topic, type BinaryCodec } from '../../src/index.ts'
import { turns, until } from '../helpers/until.ts'
import { connectPeer, HIDDEN, strictKind } from '../requests/helpers.ts'
import { lines, open, startRooms, textsFor } from './helpers.ts'

void t.test('the reply names the topics, the position and the result', async (t) => {
  const { peer } = await startRooms(t)
  const { topics, position, ...rest } = await open(peer, 'a', 7)
  t.strictSame(rest, { $reply: 7, recovered: false, result: 'title a' })
  t.match(topics, [/^[\w-]{12}$/, /^[\w-]{12}\.0$/])
  t.not(position, '')
})

void t.test('a join without a kept topic is never recovered', async (t) => {
  const { peer } = await startRooms(t)
  const reply = await peer.ask({ event: 'watch', id: 'a', ref: 1, since: 'anything' })
  t.strictSame([reply.recovered, reply.position], [false, ''])
})

void t.test('each join gets only the messages of its own room', async (t) => {
  const { peer, websock } = await startRooms(t)
  const [a, b] = [await open(peer, 'a'), await open(peer, 'b')]
  await websock.broadcast(lines('a'), { text: 'kept a' })
  await websock.broadcast(lines('b'), { text: 'kept b' })
  websock.broadcast('a', { text: 'plain a' })
  const messages = await peer.rest()
  t.strictSame([textsFor(a, messages), textsFor(b, messages)], [['kept a', 'plain a'], ['kept b']])
})

void t.test('replays missed messages after the reply', async (t) => {
  const { server, peer, websock } = await startRooms(t)
  const { position } = await open(peer, 'a')
  for (const text of '12345') await websock.broadcast(lines('a'), { text })
  const returning = await connectPeer(t, server)
  const reply = await open(returning, 'a', 1, position)
  t.equal(reply.recovered, true)
  t.strictSame(textsFor(reply, await returning.rest()), [...'12345'])
})

void t.test('two joins of one room have independent histories', async (t) => {
  const { peer, websock } = await startRooms(t)
  const first = await open(peer, 'a', 1)
  for (const text of '1234') await websock.broadcast(lines('a'), { text })
  const early = await peer.rest()
  const second = await open(peer, 'a', 2)
  await websock.broadcast(lines('a'), { text: '5' })
  const late = await peer.rest()
  t.strictSame(textsFor(first, [...early, ...late]), [...'12345'])
  t.strictSame(textsFor(second, late), [...'2345'])
})

void t.test('serializes a broadcast once, however many joins receive it', async (t) => {
  const { server, peer, websock } = await startRooms(t)
  const countReads = async (): Promise<number> => {
    let reads = 0
    const message = { get text () { return String(++reads) } }
    await websock.broadcast(lines('a'), message)
    websock.broadcast('a', message)
    return reads
  }
  await open(peer, 'a')
  const forOne = await countReads()
  const other = await connectPeer(t, server)
  for (const ref of [1, 2, 3]) other.send({ event: 'open', id: 'a', ref })
  await other.rest()
  t.equal(await countReads(), forOne)
})

void t.test('a strict send schema need not declare $topic', async (t) => {
  const send = strictKind('line', { text: { type: 'string' } })
  const { peer, websock } = await startRooms(t, { send })
  const reply = await open(peer, 'a')
  websock.broadcast('a', { event: 'line', text: 'hi', secret: 1 })
  t.strictSame(await peer.next(), { event: 'line', text: 'hi', $topic: reply.topics[0] })
})

void t.test('relayed data cannot forge the $topic of another room', async (t) => {
  const { peer, websock } = await startRooms(t)
  const [a, b] = [await open(peer, 'a'), await open(peer, 'b')]
  const forged = { text: 'forged', $topic: b.topics[0], $ended: 'b' }
  websock.broadcast('a', forged)
  await websock.broadcast(lines('a'), forged)
  const messages = await peer.rest()
  t.strictSame([textsFor(a, messages), textsFor(b, messages)], [['forged', 'forged'], []])
  t.notOk(peer.client.received.some((data) => data.includes('$ended')))
})

void t.test('pushes and broadcasts that are not objects have no $topic', async (t) => {
  const { peer, websock } = await startRooms(t)
  await open(peer, 'a')
  websock.broadcast('a', ['list'])
  websock.broadcast('a', 'text')
  websock.publish('a', { text: 'pushed' })
  t.strictSame(await peer.rest(), [['list'], 'text', { text: 'pushed' }])
})

void t.test('writes the position to keep.field', async (t) => {
  const room = topic('room', { keep: { messages: 1, ms: 60_000, field: 'cursor' } })
  const { peer, websock } = await startRooms(t, {
    joins: { custom: async (_message, _state, ws) => ws.reply(await ws.follow(room)) }
  })
  const { topics: [$topic] } = await peer.ask({ event: 'custom', ref: 1 })
  const cursor = await websock.broadcast(room, { text: 'hi' })
  t.strictSame(await peer.next(), { text: 'hi', cursor, $topic })
})

void t.test('MessagePack: tags plain and kept broadcasts', async (t) => {
  const codec: BinaryCodec = {
    opcode: 'binary', encode: (message) => encode(message), decode: (data) => decode(data)
  }
  const { peer: { client }, websock } = await startRooms(t, { options: { codec } })
  const next = async (): Promise<any> => decode(await client.next() as Buffer)
  client.send(encode({ event: 'open', id: 'a', ref: 1 }))
  const { topics } = await next()
  websock.broadcast('a', { text: 'plain', $topic: 'forged' })
  const position = await websock.broadcast(lines('a'), { text: 'kept', $ended: 1 })
  t.strictSame([await next(), await next()], [
    { text: 'plain', $topic: topics[0] }, { text: 'kept', $topic: topics[1], position }
  ])
})

void t.test('the reply waits for a ws.follow that nobody awaits', async (t) => {
  const { peer } = await startRooms(t, {
    joins: {
      hasty (_message, _state, ws) {
        void ws.follow(lines('a'))
        return ws.reply()
      }
    }
  })
  const { position } = await peer.ask({ event: 'hasty', ref: 1 })
  t.equal(position, (await open(peer, 'a')).position)
})

void t.test('a slow join delays the requests behind it', async (t) => {
  const { peer } = await startRooms(t, { check: turns })
  peer.send({ event: 'open', id: 'a', ref: 'join' })
  peer.send({ event: 'state', ref: 'request' })
  t.strictSame((await peer.take(2)).map(({ $reply }) => $reply), ['join', 'request'])
})

void t.test('a join cannot follow a second kept topic', async (t) => {
  const { peer, logs } = await startRooms(t, { check: (_id, ws) => ws.follow(lines('b')) })
  t.strictSame((await open(peer, 'a')).error, HIDDEN)
  t.match(logs[0]?.err?.message, /declare a second join/)
})

void t.test('a join cannot use ws.replyLater', async (t) => {
  const { peer, logs } = await startRooms(t, {
    joins: { lazy: (_message, _state, ws) => ws.replyLater(() => t.fail('the task ran')) }
  })
  t.strictSame((await peer.ask({ event: 'lazy', ref: 1 })).error, HIDDEN)
  t.match(logs[0]?.err?.message, /a join cannot use ws.replyLater/)
})

void t.test('a slow reader gets the whole history of each join in order', async (t) => {
  const { peer, websock } = await startRooms(t)
  const replies = [await open(peer, 'a', 1), await open(peer, 'a', 2)]
  const texts = Array.from({ length: 40 }, (_, index) => String(index))
  const padding = 'x'.repeat(150_000)
  peer.client.socket.pause()
  for (const text of texts) await websock.broadcast(lines('a'), { text, padding })
  peer.client.socket.resume()
  const messages = await peer.take(2 * texts.length)
  t.strictSame(replies.map((reply) => textsFor(reply, messages)), [texts, texts])
})

void t.test("with slowPeer 'drop', a join whose reply is dropped closes instead", async (t) => {
  const reasons: any[] = []
  const { peer, websock } = await startRooms(t, {
    handler: { terminate: (reason) => { reasons.push(reason) } },
    options: { slowPeer: 'drop', closeTimeoutMs: 50 }
  })
  await open(peer, 'a')
  peer.client.socket.pause()
  websock.broadcast('a', { text: 'x'.repeat(16 * 2 ** 20) })
  await turns()
  peer.send({ event: 'watch', id: 'b', ref: 2 })
  await until(() => reasons.length > 0)
  t.match(reasons, [{ code: 1013, error: { code: 'FST_WEBSOCK_SLOW_PEER' } }])
})
