import { Type, type TSchema } from '@fastify/type-provider-typebox'
import { decode, encode } from '@msgpack/msgpack'
import t from 'tap'
import { topic, typed } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import type { Rooms } from '../../helpers/pubsub/kept-nodes.ts'
import {
  cut, readNumbers, join, keep, room, send, startRooms, type RoomMessage
} from '../../helpers/pubsub/kept-rooms.ts'
import type { Teardown } from '../../helpers/server.ts'

void t.test('a first visit is not recovered, and gets live messages with positions', async (t) => {
  const server = await startRooms(t)
  const client = await join(t, server, '/rooms/a')
  t.equal(client.joined.recovered, false)
  const [position = ''] = await server.emit('a', 1)
  t.strictSame(await client.nextJson(), { event: 'said', n: 1, position })
  t.match(position, /^[\w.-]{1,64}$/)
})

void t.test('the sender receives its own broadcast', async (t) => {
  const client = await join(t, await startRooms(t), '/rooms/a')
  client.send({ n: 1 })
  t.strictSame(await readNumbers(client, 1), [1])
})

void t.test('replays missed messages after a reconnect, then sends live ones', async (t) => {
  const server = await startRooms(t)
  const [position = ''] = await server.emit('a', 1, 2, 3)
  const path = `/rooms/a?since=${position}`
  const tabs = [await join(t, server, path), await join(t, server, path)]
  await server.emit('a', 4)
  for (const tab of tabs) {
    t.strictSame(tab.joined, { event: 'joined', recovered: true, position })
    t.strictSame(await readNumbers(tab, 3), [2, 3, 4])
  }
})

void t.test('recovers a client that disconnected before its first message', async (t) => {
  const server = await startRooms(t)
  const first = await join(t, server, '/rooms/a')
  await cut(first)
  await server.emit('a', 1, 2)
  const again = await join(t, server, `/rooms/a?since=${first.joined.position}`)
  t.strictSame(await readNumbers(again, 2), [1, 2])
})

/** Broadcasts 20 messages to a room that keeps 10, and returns the first one's position. */
async function overflowHistory (server: Rooms): Promise<string> {
  const [expired = ''] = await server.emit('a', ...Array.from({ length: 20 }, (_, n) => n + 1))
  return expired
}

void t.test('a client with an unknown position gets the `last` newest messages', async (t) => {
  const server = await startRooms(t)
  const expired = await overflowHistory(server)
  const [ofOtherTopic = ''] = await server.emit('b', 1)
  for (const since of ['', 'nonsense', `${expired.slice(0, 7)}x`, ofOtherTopic, expired]) {
    const client = await join(t, server, `/rooms/a?last=3&since=${since}`)
    t.equal(client.joined.recovered, false, since)
    t.strictSame(await readNumbers(client, 3), [18, 19, 20])
  }
})

void t.test('recovers a client that disconnected before the `last` messages', async (t) => {
  const server = await startRooms(t)
  await overflowHistory(server)
  const { position } = (await join(t, server, '/rooms/a?last=3')).joined
  const again = await join(t, server, `/rooms/a?since=${position}`)
  t.equal(again.joined.recovered, true)
  t.strictSame(await readNumbers(again, 3), [18, 19, 20])
})

void t.test('counts recoveries, and logs failed ones with throttling', async (t) => {
  const server = await startRooms(t)
  const expired = await overflowHistory(server)
  const firstVisit = await join(t, server, '/rooms/a')
  for (const since of [firstVisit.joined.position, expired, expired]) {
    await join(t, server, `/rooms/a?since=${since}`)
  }
  const { followers, recovered, missed } = server.app.websock.stats().kept
  t.strictSame({ followers, recovered, missed }, { followers: 4, recovered: 1, missed: 2 })
  t.equal(server.logs.length, 1)
  t.match(server.logs[0], { missed: 1, messages: 10, msg: /not kept any more/ })
})

/** A client of `/steps` follows room a by sending `since`, and unsubscribes by sending `{}`. */
async function startSteps (t: Teardown) {
  const server = await startRooms(t, {}, (app) => app.get('/steps', {
    schema: { websocket: { receive: typed<{ since?: string }>(), send } },
    websocketHandler: {
      async handleIn ({ since }, _state, ws) {
        if (since === undefined) {
          ws.unsubscribe(room('a'))
          return ws.push({ event: 'pong' })
        }
        // In a task too, the replay is queued after the message that reports the result.
        ws.run(async () => ws.send({ event: 'joined', ...await ws.follow(room('a'), since) }))
      }
    }
  }))
  const [since] = await server.emit('a', 1, 2)
  return { server, since, client: await connect(t, server.url('/steps')) }
}

void t.test('a second ws.follow replaces the first', async (t) => {
  const { server, since, client } = await startSteps(t)
  for (let call = 0; call < 2; call++) {
    t.match(await client.askJson({ since }), { event: 'joined', recovered: true })
    t.strictSame(await readNumbers(client, 1), [2])
  }
  await server.emit('a', 3, 4)
  t.strictSame(await readNumbers(client, 2), [3, 4])
})

void t.test('ws.unsubscribe stops following', async (t) => {
  const { server, since, client } = await startSteps(t)
  await client.askJson({ since })
  await readNumbers(client, 1)
  t.strictSame(await client.askJson({}), { event: 'pong' })
  await server.emit('a', 3)
  t.strictSame(await client.askJson({}), { event: 'pong' })
  t.equal(server.app.websock.stats().kept.followers, 0)
})

void t.test('a client that skipped a message is not recovered on another schema', async (t) => {
  const Joined = Type.Object({
    event: Type.Literal('joined'), recovered: Type.Boolean(), position: Type.String()
  })
  const typeOf = (event: string) => Type.Object({ event: Type.Literal(event), n: Type.Number() })
  const [old, next] = [['said'], ['said', 'asked']].map((events) =>
    Type.Union([Joined, ...events.map(typeOf)]))
  const server = await startRooms(t, {}, (app) => {
    for (const [path, send] of Object.entries({ '/old': old, '/same': old, '/next': next })) {
      app.get(path, {
        schema: { querystring: typed<{ since?: string }>(), websocket: { send: send as TSchema } },
        websocketHandler: {
          async init ({ query }, ws) {
            return ws.push({ event: 'joined', ...await ws.follow(room('a'), query.since) })
          }
        }
      })
    }
  })
  const [one] = await server.emit('a', 1)
  await server.app.websock.broadcast(room('a'), { event: 'asked', n: 2 } as never)
  await server.emit('a', 3)
  const first = await join(t, server, `/old?since=${one}`)
  t.equal(first.joined.position, one)
  let { position } = await first.nextJson<RoomMessage>()
  for (const path of ['/old', '/same']) {
    const client = await join(t, server, `${path}?since=${position}`)
    t.strictSame(client.joined, { event: 'joined', recovered: true, position })
    await server.emit('a', 4)
    position = (await client.nextJson<RoomMessage>()).position
  }
  t.match(position, /^[\w.-]{1,64}$/)
  t.equal((await join(t, server, `/next?since=${position}`)).joined.recovered, false)
  t.equal((await join(t, server, `/next?since=${one}`)).joined.recovered, true)
})

void t.test('a codec encodes a replay from the stored copy, not the reused buffer', async (t) => {
  const files = topic<{ Message: { data: Uint8Array } }>('files', { keep })
  const server = await startRooms(t, {}, (app) => app.get('/files', {
    schema: { websocket: { send: typed<object>() } },
    websocketOptions: { codec: { opcode: 'binary', encode: (value) => encode(value), decode } },
    websocketHandler: {
      init: async (_args, ws) => ws.push(await ws.follow(files, '', { last: 1 }))
    }
  }))
  const live = await connect(t, server.url('/files'))
  await live.next()
  const data = Uint8Array.of(1, 2, 3)
  void server.app.websock.broadcast(files, { data })
  data.fill(0)
  const late = await connect(t, server.url('/files'))
  await late.next()
  for (const client of [live, late]) {
    const message = decode(await client.next() as Buffer) as { data: Uint8Array }
    t.strictSame([...message.data], [1, 2, 3])
  }
})
