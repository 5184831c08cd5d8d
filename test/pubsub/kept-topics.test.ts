import { Type, type TSchema } from '@fastify/type-provider-typebox'
import t from 'tap'
import { typed } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { cut, hear, join, room, send, startRooms, type Heard } from '../helpers/kept-rooms.ts'

void t.test('a client that comes back gets what it has missed, then live messages', async (t) => {
  const server = await startRooms(t)
  const first = await join(t, server, '/rooms/a')
  t.equal(first.joined.recovered, false, 'a first visit')
  const [one = ''] = await server.say('a', 1)
  t.strictSame(await first.nextJson(), { event: 'said', n: 1, position: one })
  t.match(one, /^[\w.-]{1,64}$/)
  await cut(first)
  await server.say('a', 2, 3)
  const [again, otherTab] = [
    await join(t, server, `/rooms/a?since=${one}`), await join(t, server, `/rooms/a?since=${one}`)
  ]
  t.strictSame(again.joined, { event: 'joined', recovered: true, position: one })
  await server.say('a', 4)
  again.send({ n: 5 })
  t.strictSame(await hear(again, 4), [2, 3, 4, 5], 'its own message, too')
  t.strictSame(await hear(otherTab, 4), [2, 3, 4, 5])
  t.strictSame(await hear(await join(t, server, `/rooms/a?since=${first.joined.position}`), 5),
    [1, 2, 3, 4, 5], 'a client that never advanced its position')
})

void t.test('a client with an unknown position is told, and gets the newest ones', async (t) => {
  const server = await startRooms(t)
  const first = await join(t, server, '/rooms/a')
  await server.say('a', ...Array.from({ length: 20 }, (_, n) => n + 1))
  const [elsewhere = ''] = await server.say('b', 1)
  const old = (await first.nextJson<Heard>()).position
  for (const since of ['', 'nonsense', `${old.slice(0, 7)}x`, elsewhere, old]) {
    const client = await join(t, server, `/rooms/a?last=3&since=${since}`)
    t.equal(client.joined.recovered, false, since)
    t.strictSame(await hear(client, 3), [18, 19, 20])
    const again = await join(t, server, `/rooms/a?since=${client.joined.position}`)
    t.equal(again.joined.recovered, true, 'it was cut before they arrived')
    t.strictSame(await hear(again, 3), [18, 19, 20])
  }
  const { followers, recovered, missed } = server.app.websock.stats().kept
  t.strictSame({ followers, recovered, missed }, { followers: 11, recovered: 5, missed: 2 })
  t.equal(server.logs.length, 1)
  t.match(server.logs[0], { missed: 1, messages: 11, msg: /not kept any more/ })
})

void t.test('ws.unsubscribe ends it, and a second ws.follow replaces the first', async (t) => {
  const server = await startRooms(t, {}, (app) => app.get('/steps', {
    schema: { websocket: { receive: typed<{ since?: string }>(), send } },
    websocketHandler: {
      async handleIn ({ since }, _state, ws) {
        if (since === undefined) {
          ws.unsubscribe(room('a'))
          return ws.push({ event: 'pong' })
        }
        // Outside the callback: what follows comes behind this message, too.
        ws.run(async () => ws.send({ event: 'joined', ...await ws.follow(room('a'), since) }))
      }
    }
  }))
  const [one] = await server.say('a', 1, 2)
  const client = await connect(t, server.url('/steps'))
  for (let times = 0; times < 2; times++) {
    t.match(await client.askJson({ since: one }), { event: 'joined', recovered: true })
    t.strictSame(await hear(client, 1), [2])
  }
  await server.say('a', 3)
  t.strictSame(await hear(client, 1), [3], 'once')
  t.strictSame(await client.askJson({}), { event: 'pong' })
  await server.say('a', 4)
  t.strictSame(await client.askJson({}), { event: 'pong' })
  t.equal(server.app.websock.stats().kept.followers, 0)
})

void t.test('who lacks a message that a route cannot send is told by another route', async (t) => {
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
  const [one] = await server.say('a', 1)
  await server.app.websock.broadcast(room('a'), { event: 'asked', n: 2 } as never)
  await server.say('a', 3)
  const first = await join(t, server, `/old?since=${one}`)
  t.equal(first.joined.position, one)
  let { position } = await first.nextJson<Heard>()
  for (const path of ['/old', '/same']) {
    const client = await join(t, server, `${path}?since=${position}`)
    t.strictSame(client.joined, { event: 'joined', recovered: true, position })
    await server.say('a', 4)
    position = (await client.nextJson<Heard>()).position
  }
  t.match(position, /^[\w.-]{1,64}$/)
  t.equal((await join(t, server, `/next?since=${position}`)).joined.recovered, false)
  t.equal((await join(t, server, `/next?since=${one}`)).joined.recovered, true)
})
