import t from 'tap'
import { countUp } from '../../../src/testing/engines/node.ts'
import { connect } from '../../helpers/client.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { ForgetfulLog } from '../../helpers/pubsub/forgetful-log.ts'
import { logsMatching, SkippingClock, startNode } from '../../helpers/pubsub/kept-nodes.ts'
import { room, send, startRooms } from '../../helpers/pubsub/kept-rooms.ts'
import { gate, until } from '../../helpers/until.ts'
import { start } from './log-helpers.ts'

const BROKER_AWAY = { code: 1013, reason: 'broker away' }

void t.test('without appendOnce, ids are deduplicated per process, with a warning', async (t) => {
  const { node } = await start(t)
  const position = await node.broadcastOnce(1, 'same')
  t.equal(await node.broadcastOnce(2, 'same'), position)
  await node.broadcastOnce(3, 'other')
  t.equal(logsMatching(node, /keeps no ids/).length, 1)
})

void t.test('without appendOnce, a message is not buffered, and its retry is stored', async (t) => {
  const { log, node, stats } = await start(t)
  log.network.goDown()
  t.equal(await node.broadcastOnce(1, 'same'), undefined)
  t.match(stats(), { held: 0, unconfirmed: 1 })
  log.network.goUp()
  t.type(await node.broadcastOnce(1, 'same'), 'string')
})

void t.test('without appendOnce, a message that may be stored is not sent again', async (t) => {
  const { log, node } = await start(t)
  const appends = t.capture(log, 'append', async () => { throw new Error('timeout') })
  t.equal(await node.broadcastOnce(1, 'same'), undefined)
  t.equal(await node.broadcastOnce(1, 'same'), undefined)
  t.equal(appends().length, 1)
})

void t.test('without appendOnce, a message above the limit is lost until retried', async (t) => {
  const { log, node, stats } = await start(t)
  const { opened, open } = gate()
  const append = log.append.bind(log)
  log.append = (topic: string, bytes: Uint8Array) => opened.then(() => append(topic, bytes))
  const text = 'x'.repeat(1_000_000)
  const results = countUp(17).map((n) => node.broadcastOnce(n, `${n}`, text))
  t.equal(await results[16], undefined)
  t.equal(stats().lost, 1)
  open()
  await Promise.all(results)
  t.type(await node.broadcastOnce(16, '16', text), 'string')
  t.equal(log.entries.length, 17)
})

void t.test('a tight retry loop does not starve the reconnect', async (t) => {
  const { log, node } = await start(t)
  log.network.goDown()
  setImmediate(() => log.network.goUp())
  let position: string | undefined
  for (let attempt = 0; attempt < 1_000 && position === undefined; attempt++) {
    position = await node.broadcastOnce(1)
  }
  t.type(position, 'string')
})

void t.test("an engine's errors are logged without the message content", async (t) => {
  const { log, node: { app, logs } } = await start(t)
  const secret = 'hunter2'
  const reject = async (_topic: string, payload: Uint8Array): Promise<never> => {
    const text = `ERR unknown command 'X', with args beginning with: 'a' '${String(payload)}'`
    // ioredis attaches the command to its errors like this.
    const reply = Object.assign(new TypeError(text), { command: { args: [payload] }, code: 'X' })
    throw Object.assign(new Error('refused', { cause: reply }), reply)
  }
  Object.assign(log, { append: reject })
  Object.assign(log.engine, { publish: reject })
  const message = { event: 'said', n: 1, text: secret } as const
  t.equal(await app.websock.broadcast(room('a'), message), undefined)
  app.websock.broadcast('plain', message)
  await until(() => logs.some(({ msg }) => /refuses publications/.test(msg)), 'the log entry')
  const errors = logs.flatMap(({ err }) => err ?? [])
  t.match(errors, [{ code: 'X', message: /refused/ }, { code: 'X', message: /refused/ }])
  t.notMatch(JSON.stringify(errors), new RegExp(`${secret}|${[...Buffer.from(secret)].join()}`))
})

void t.test('ws.follow waits for a broker that connects shortly after startup', async (t) => {
  const log = new ForgetfulLog()
  log.network.goDown()
  const node = await startRooms(t, { engine: log.engine })
  const client = await connect(t, node.url('/rooms/a'))
  log.network.goUp()
  t.match(await client.nextJson(), { event: 'joined', recovered: false })
})

void t.test('ws.follow closes with 1013 after 2 s of an outage', async (t) => {
  const { log, node, clock } = await start(t)
  log.network.goDown()
  const client = await connect(t, node.url('/rooms/a'))
  await clock.advance(2_000)
  t.strictSame(await client.closed, BROKER_AWAY)
})

void t.test('a ws.follow that nobody awaits causes no unhandled rejection', async (t) => {
  const log = new ForgetfulLog()
  const clock = new SkippingClock(t)
  const node = await startNode(t, log.engine, {}, (app) => app.get('/both', {
    schema: { websocket: { send } },
    websocketHandler: {
      async init (_args, ws) {
        void ws.follow(room('a'))
        await ws.follow(room('b'))
      }
    }
  }))
  log.network.goDown()
  const client = await connect(t, node.url('/both'))
  await clock.advance(2_000)
  t.strictSame(await client.closed, BROKER_AWAY)
  t.strictSame(logsMatching(node, /failed/), [])
})

test('followers of an unresponsive broker time out together, not in turn', async (t, clock) => {
  const log = new ForgetfulLog()
  const node = await startNode(t, log.engine)
  log.read = () => new Promise<never>(() => {})
  const paths = ['/rooms/a', '/rooms/a', '/rooms/a', '/rooms/b']
  const clients = await Promise.all(paths.map((path) => connect(t, node.url(path))))
  await clock.advance(2_000)
  // No more time passes. Unlike `closed`, `next` fails if the connection stays open.
  const closed = { message: /^closed 1013 broker away/ }
  await Promise.all(clients.map((client) => t.rejects(client.next(), closed)))
})
