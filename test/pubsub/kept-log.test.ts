import t from 'tap'
import { connect } from '../helpers/client.ts'
import { ForgetfulLog } from '../helpers/forgetful-log.ts'
import { hear, join, room, startRooms } from '../helpers/kept-rooms.ts'
import type { Teardown } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

async function start (t: Teardown) {
  const log = new ForgetfulLog()
  const server = await startRooms(t, { engine: log.engine })
  await server.app.websock.engineReady()
  return { log, server }
}

void t.test('a broker without a message is told so, also when it fails at first', async (t) => {
  const { log, server } = await start(t)
  await server.say('a', 1, 2)
  await server.say('b', 3)
  log.network.goDown()
  log.entries.splice(1)
  log.failures = 3
  log.network.goUp()
  await until(() => log.told.length === 2, 'the calls of `lost`')
  t.strictSame(log.told.sort(), ['3', '4'])
})

void t.test('a message that a replaced master has confirmed is not confirmed', async (t) => {
  const { log, server } = await start(t)
  const client = await join(t, server, '/rooms/a')
  log.drops = 'message'
  t.strictSame(await server.say('a', 1), ['not confirmed'])
  t.strictSame(log.told, ['2'])
  t.equal(server.app.websock.stats().kept.unconfirmed, 1)
  log.drops = undefined
  await server.say('a', 2)
  t.strictSame(await hear(client, 1), [2], 'the topic goes on')
  log.drops = 'publication'
  t.match(await server.say('a', 3), [/\.4$/], 'what is only late is confirmed')
  t.strictSame(await hear(client, 1), [3])
  t.strictSame(log.told, ['2'])
})

void t.test('no error of an engine takes a message into the log', async (t) => {
  const { log, server: { app, logs } } = await start(t)
  const secret = 'hunter2'
  const refuse = async (_topic: string, payload: Uint8Array): Promise<never> => {
    const text = `ERR unknown command 'X', with args beginning with: 'a' '${String(payload)}'`
    // As `ioredis` does.
    const reply = Object.assign(new TypeError(text), { command: { args: [payload] }, code: 'X' })
    throw Object.assign(new Error('refused', { cause: reply }), reply)
  }
  Object.assign(log, { append: refuse })
  Object.assign(log.engine, { publish: refuse })
  const message = { event: 'said', n: 1, text: secret } as const
  t.equal(await app.websock.broadcast(room('a'), message), undefined)
  app.websock.broadcast('plain', message)
  await until(() => logs.some(({ msg }) => /refuses publications/.test(msg)), 'its line')
  const errors = logs.flatMap(({ err }) => err ?? [])
  t.match(errors, [{ code: 'X', message: /refused/ }, { code: 'X', message: /refused/ }])
  t.notMatch(JSON.stringify(errors), new RegExp(`${secret}|${[...Buffer.from(secret)].join()}`))
})

void t.test('who follows a topic waits for the broker for a moment', async (t) => {
  const log = new ForgetfulLog()
  log.network.goDown()
  const server = await startRooms(t, { engine: log.engine })
  const early = await connect(t, server.url('/rooms/a'))
  log.network.goUp()
  t.match(await early.nextJson(), { event: 'joined', recovered: false })
  const closed = { code: 1013, reason: 'broker away' }
  log.network.goDown()
  const comeLate = async (room: string) => (await connect(t, server.url(`/rooms/${room}`))).closed
  t.strictSame(await comeLate('b'), closed)
  log.network.goUp()
  // As a server that is stopped, or was replaced.
  log.read = () => new Promise(() => {})
  const startedAt = performance.now()
  t.strictSame(await Promise.all(['c', 'c', 'c', 'd'].map(comeLate)), Array(4).fill(closed))
  t.ok(performance.now() - startedAt < 5_000, 'they wait at the same time')
})
