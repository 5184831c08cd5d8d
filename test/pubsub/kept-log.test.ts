import t from 'tap'
import type { EngineLog } from '../../src/index.ts'
import { countUp } from '../../src/testing/engines/node.ts'
import { connect } from '../helpers/client.ts'
import { ForgetfulLog } from '../helpers/forgetful-log.ts'
import { cut, readNumbers, join, room, send, startRooms } from '../helpers/kept-rooms.ts'
import type { Teardown } from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'
import { logsMatching, readHistory, SkippingClock, startNode } from './kept-helpers.ts'

const BROKER_AWAY = { code: 1013, reason: 'broker away' }

/** Starts a node whose log has only the required methods. Its ids count up from 2. */
async function start (t: Teardown, log: ForgetfulLog & EngineLog = new ForgetfulLog()) {
  const clock = new SkippingClock(t)
  const node = await startNode(t, log.engine)
  return { log, node, clock, stats: () => node.app.websock.stats().kept }
}

/** Like `start`, with an `appendOnce`, so that the node buffers and retries its messages. */
function startWithOutbox (t: Teardown): ReturnType<typeof start> {
  const log: ForgetfulLog & EngineLog = new ForgetfulLog()
  log.appendOnce = async (topic, _sender, messages) => {
    const ids: string[] = []
    for (const { payload } of messages) ids.push(await log.append(topic, payload))
    return ids.map((id) => ({ id, isNew: true }))
  }
  return start(t, log)
}

void t.test('reports lost entries after a reconnect, even if reads fail at first', async (t) => {
  const { log, node } = await start(t)
  await node.emit('a', 1, 2)
  await node.emit('b', 3)
  log.network.goDown()
  log.entries.splice(1)
  log.failures = 2
  log.network.goUp()
  await until(() => log.told.length === 2, 'the calls of `lost`')
  t.strictSame(log.told.sort(), ['3', '4'])
})

void t.test('reports a loss with relink instead of lost, if the log has it', async (t) => {
  const { log, node } = await start(t)
  const relinked: string[] = []
  log.relink = async (_topic, id) => { relinked.push(id) }
  await node.emit('a', 1)
  log.network.goDown()
  log.entries = []
  log.network.goUp()
  await until(() => relinked.length > 0, 'the call of `relink`')
  t.strictSame({ relinked, lost: log.told }, { relinked: ['2'], lost: [] })
})

for (const isFollowed of [false, true]) {
  const kind = isFollowed ? 'with' : 'without'
  void t.test(`resets a topic ${kind} followers before it flushes the outbox`, async (t) => {
    const { log, node } = await startWithOutbox(t)
    if (isFollowed) await join(t, node, '/rooms/a')
    await node.emit('a', 1)
    log.network.goDown()
    log.entries = []
    const buffered = node.broadcastOnce(2)
    const entriesAtReset: number[] = []
    log.lost = async () => { entriesAtReset.push(log.entries.length) }
    log.network.goUp()
    await buffered
    t.equal(entriesAtReset[0], 0)
    t.equal(log.entries.length, 1)
  })
}

void t.test('does not confirm a message that only a replaced master has stored', async (t) => {
  const { log, node, clock, stats } = await start(t)
  const follower = await join(t, node, '/rooms/a')
  log.drops = 'message'
  const result = node.broadcastOnce(1)
  await clock.advance(1_100)
  t.equal(await result, undefined)
  t.strictSame(log.told, ['2'])
  t.equal(stats().unconfirmed, 1)
  log.drops = undefined
  await node.emit('a', 2)
  t.strictSame(await readNumbers(follower, 1), [2], 'the topic keeps working')
})

void t.test('retries a message that only a replaced master has stored', async (t) => {
  const { log, node, clock } = await startWithOutbox(t)
  const follower = await join(t, node, '/rooms/a')
  log.drops = 'message'
  const results = node.emit('a', 1, 2)
  await clock.advance(1_050)
  log.drops = undefined
  t.notOk((await results).includes('not confirmed'))
  t.strictSame(await readNumbers(follower, 2), [1, 2])
})

void t.test('confirms and delivers a message whose publication was lost', async (t) => {
  const { log, node, clock } = await start(t)
  const follower = await join(t, node, '/rooms/a')
  log.drops = 'publication'
  const result = node.broadcastOnce(1)
  await clock.advance(1_100)
  t.match(await result, /\.2$/)
  t.strictSame(await readNumbers(follower, 1), [1])
  t.strictSame(log.told, [])
})

void t.test('still checks a message if the last follower leaves before it arrives', async (t) => {
  const { log, node } = await start(t)
  for (const [drops, isConfirmed] of [['publication', true], ['message', false]] as const) {
    const follower = await join(t, node, '/rooms/a')
    log.drops = drops
    const result = node.broadcastOnce(1)
    await cut(follower)
    t.equal(await result !== undefined, isConfirmed, `the log has dropped the ${drops}`)
  }
  t.strictSame(log.told, ['3'])
})

void t.test('retries a lost message after the last follower has left', async (t) => {
  const { log, node } = await startWithOutbox(t)
  const follower = await join(t, node, '/rooms/a')
  log.drops = 'message'
  const result = node.broadcastOnce(1)
  await cut(follower)
  log.drops = undefined
  t.match(await result, /\.3$/)
  t.strictSame(await readHistory(t, node), [1])
})

void t.test('reports a loss if the last follower leaves right after the reconnect', async (t) => {
  const { log, node, stats } = await start(t)
  const follower = await join(t, node, '/rooms/a')
  await node.emit('a', 1)
  log.network.goDown()
  log.entries = []
  log.failures = Infinity
  log.network.goUp()
  await cut(follower)
  await until(() => stats().followers === 0, 'the removal of the follower')
  log.failures = 0
  await until(() => log.told.length > 0, 'a call of `lost`')
  t.strictSame(log.told, ['2'])
})

void t.test('reports the loss of a message that precedes the first read of a topic', async (t) => {
  const { log, node, stats } = await start(t)
  log.failures = Infinity
  const joining = join(t, node, '/rooms/a')
  await until(() => stats().followers === 1, 'the follower')
  await node.emit('a', 1)
  log.network.goDown()
  log.entries = []
  log.failures = 0
  log.network.goUp()
  await joining
  await until(() => log.told.length > 0, 'a call of `lost`')
  t.strictSame(log.told, ['2'])
})

void t.test('reports a loss if the connection drops again before the check', async (t) => {
  const { log, node } = await start(t)
  await node.emit('a', 1)
  log.network.goDown()
  log.entries = []
  log.failures = Infinity
  log.network.goUp()
  await node.emit('a', 2)
  log.network.goDown()
  log.failures = 0
  log.network.goUp()
  await until(() => log.told.length > 0, 'a call of `lost`')
  t.strictSame(log.told, ['2'])
})

void t.test('reports the loss of the newest message after a retry of an older one', async (t) => {
  const { log, node } = await startWithOutbox(t)
  await node.emit('a', 1, 2)
  log.appendOnce = async () => [{ id: '2', isNew: false }]
  await node.emit('a', 1)
  log.network.goDown()
  log.entries.pop()
  log.network.goUp()
  await until(() => log.told.length > 0, 'a call of `lost`')
  t.strictSame(log.told, ['3'])
})

for (const isFollowed of [false, true]) {
  const kind = isFollowed ? 'with' : 'without'
  void t.test(`reports the loss of a duplicate in a topic ${kind} followers`, async (t) => {
    const { log, node } = await startWithOutbox(t)
    if (isFollowed) await join(t, node, '/rooms/a')
    await node.emit('a', 1)
    // The response to the first attempt was lost, and the retry is the last thing that works.
    log.appendOnce = async () => [{ id: '3', isNew: false }]
    log.failures = Infinity
    await node.emit('a', 2)
    log.network.goDown()
    log.failures = 0
    log.network.goUp()
    await until(() => log.told.length > 0, 'a call of `lost`')
    t.strictSame(log.told, ['3'])
  })
}

void t.test('does not check the empty id of a duplicate after a reconnect', async (t) => {
  const { log, node } = await startWithOutbox(t)
  const { appendOnce } = log
  log.appendOnce = async () => [{ id: '', isNew: false }]
  await node.emit('a', 1)
  Object.assign(log, { appendOnce })
  await node.emit('b', 2)
  log.entries = []
  log.network.goDown()
  log.network.goUp()
  await until(() => log.told.length > 0, 'a call of `lost`')
  t.strictSame(log.told, ['2'])
})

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

void t.test('followers of an unresponsive broker time out together, not in turn', async (t) => {
  const { log, node, clock } = await start(t)
  log.read = () => new Promise<never>(() => {})
  const paths = ['/rooms/a', '/rooms/a', '/rooms/a', '/rooms/b']
  const clients = await Promise.all(paths.map((path) => connect(t, node.url(path))))
  await clock.advance(2_000)
  const skippedAt = performance.now()
  for (const client of clients) t.strictSame(await client.closed, BROKER_AWAY)
  t.ok(performance.now() - skippedAt < 3_000)
})
