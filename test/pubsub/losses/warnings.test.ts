import t from 'tap'
import websock, { type Engine, type EngineLog } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { buildApp, type App, type LogLine, type Teardown } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'
import { LOG } from '../live-views.ts'

const STOPPED = /^publications are lost: the engine has stopped\. Close workers in a `preClose`/
const KEPT_LOST = /^kept messages are lost: the app is closed/
/** The address of a connection on another node. */
const REMOTE = 'another-node.1'

async function startNode (t: Teardown, engine: Engine): Promise<{ app: App, logs: LogLine[] }> {
  const { app, logs } = buildApp(t)
  await app.register(websock, { engine })
  await app.ready()
  await until(() => app.websock.ready())
  return { app, logs }
}

const withoutLog = (): Engine => new MemoryNetwork().createEngine()
const withLog = (): Engine => new MemoryNetwork({ log: true }).createEngine()

function withoutAppendOnce (): Engine {
  const engine = withLog()
  const { appendOnce, ...log } = engine.log as EngineLog
  return { ...engine, log }
}

const broadcastKept = ({ websock }: App): unknown => websock.broadcast(LOG, { n: 1 })

for (const [name, createEngine, send, expected] of [
  ['a broadcast', withLog, ({ websock }: App) => websock.broadcast('jobs', 'done'), STOPPED],
  ['an info', withLog, ({ websock }: App) => websock.publish('jobs', 'done'), STOPPED],
  ['ref.post', withLog, ({ websock }: App) => websock.ref(REMOTE).post('done'), STOPPED],
  ['ref.close', withLog, ({ websock }: App) => websock.ref(REMOTE).close(), STOPPED],
  ['a kept message without a log', withoutLog, broadcastKept, STOPPED],
  ['a kept message', withLog, broadcastKept, KEPT_LOST],
  ['a kept message without appendOnce', withoutAppendOnce, broadcastKept, KEPT_LOST]
] as const) {
  void t.test(`${name} after the engine has stopped is logged once`, async (t) => {
    const { app, logs } = await startNode(t, createEngine())
    await app.close()
    t.strictSame(logs, [], 'closing logs nothing')
    await send(app)
    await send(app)
    t.equal(logs.length, 1)
    t.match(logs[0], { msg: expected, lost: 1 })
  })
}

void t.test('a ref.post that fails while the engine stops is logged', async (t) => {
  const inner = withoutLog()
  const { app, logs } = await startNode(t, {
    ...inner,
    async publish (topic, payload) {
      if (!topic.includes('another-node')) return inner.publish(topic, payload)
      await until(() => app.websock.stats().engine?.connected === false)
      throw new Error('The connection is closed')
    }
  })
  t.equal(app.websock.ref(REMOTE).post('done'), true)
  await app.close()
  t.equal(logs.length, 1)
  t.match(logs[0], { level: 40, msg: STOPPED, lost: 1 })
})

void t.test('publications that do not fit the buffer are logged once', async (t) => {
  const inner = withoutLog()
  const accepted = gate()
  const { app, logs } = await startNode(t, {
    ...inner,
    async publish (topic, payload) {
      if (topic === 't:jobs') await accepted.opened
      return inner.publish(topic, payload)
    }
  })
  const message = 'x'.repeat(1_000_000)
  for (let sent = 0; sent < 20; sent++) app.websock.broadcast('jobs', message)
  accepted.open()
  t.equal(app.websock.lostPublications, 4)
  await app.close()
  t.equal(logs.length, 1)
  t.match(logs[0], { level: 40, msg: /^publications are lost: too many wait for the/, lost: 1 })
})

void t.test('a preClose hook can broadcast only if it precedes the plugin', async (t) => {
  const finishJob = (topic: string) => async (): Promise<void> => {
    app.websock.broadcast(topic, 'done')
  }
  const { app, logs } = buildApp(t)
  app.addHook('preClose', finishJob('before'))
  await app.register(websock, { engine: withoutLog() })
  app.addHook('preClose', finishJob('after'))
  await app.websock.engineReady()
  await app.close()
  t.equal(app.websock.lostPublications, 1)
  t.match(logs, [{ msg: STOPPED, topic: 't:after' }])
})

void t.test('without an engine, a broadcast after closing logs nothing', async (t) => {
  const { app, logs } = buildApp(t)
  await app.register(websock)
  await app.close()
  app.websock.broadcast('jobs', 'done')
  await broadcastKept(app)
  t.strictSame(logs, [])
})
