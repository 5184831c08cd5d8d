// Needs its own process: it loads the plugin again, and fakes the timers of every app.
// `ws.closeAt` under the fake timers of node:test, whose `tick` moves `Date` before any timer runs.
import Module, { createRequire } from 'node:module'
import { join } from 'node:path'
import { mock } from 'node:test'
import timers from 'node:timers'
import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises'
import Fastify from 'fastify'
import t, { type Test } from 'tap'
import websock from '../../src/index.ts'
import { connect } from '../../src/testing/index.ts'
import { loadBuilt } from '../helpers/built.ts'
import type { Handler } from '../helpers/server.ts'
import { turns } from '../helpers/until.ts'

const require = createRequire(import.meta.url)
const MINUTE_MS = 60_000
const PATIENT = { timeoutMs: 20_000 }

function installFakeTimers (now = Date.now()): void {
  mock.timers.enable({ apis: ['Date', 'setTimeout', 'setInterval'], now })
  performance.now = () => Date.now()
}

function restoreTimers (): void {
  mock.reset()
  Reflect.deleteProperty(performance, 'now')
}

/** Starts an app with one client. The real timers are restored before it closes. */
async function start (t: Test, websocketHandler: Handler, plugin = websock) {
  const app = Fastify()
  t.teardown(() => {
    restoreTimers()
    return app.close()
  })
  await app.register(plugin)
  app.get('/', { websocketHandler })
  return { app, client: await connect(app, '/', PATIENT) }
}

/** Loads the built plugin now, as an app with @fastify/autoload does when a test builds it. */
function loadPluginAgain (): typeof websock {
  const prefix = join(import.meta.dirname, '../../dist')
  for (const path of Object.keys(require.cache)) {
    if (path.startsWith(prefix)) Reflect.deleteProperty(require.cache, path)
  }
  return loadBuilt('fastify-websock')
}

for (const [when, load] of Object.entries({ before: () => websock, after: loadPluginAgain })) {
  const loaded = `with the plugin loaded ${when} the fake timers`

  void t.test(`one long tick sends the app's warning before the close, ${loaded}`, async (t) => {
    installFakeTimers()
    const { client } = await start(t, {
      init (_args, ws) {
        ws.closeAt(Date.now() + 60 * MINUTE_MS, 4403)
        setTimeout(() => ws.send('expires soon'), 55 * MINUTE_MS)
      }
    }, load())
    mock.timers.tick(60 * MINUTE_MS)
    t.equal(await client.next(), 'expires soon')
    t.equal((await client.closed).code, 4403)
  })

  void t.test(`one long tick keeps a session that an interval renews, ${loaded}`, async (t) => {
    installFakeTimers()
    const { client } = await start(t, {
      init (_args, ws) {
        const renew = () => ws.closeAt(Date.now() + 15 * MINUTE_MS, 4403)
        renew()
        setInterval(renew, 10 * MINUTE_MS)
      },
      handleIn: (_message, _state, ws) => ws.push('still open')
    }, load())
    mock.timers.tick(60 * MINUTE_MS)
    await turns()
    client.send('hello')
    t.equal(await client.next(), 'still open')
  })

  void t.test(`closing the app cancels no timer of the next test, ${loaded}`, async (t) => {
    installFakeTimers()
    const { app } = await start(t, {
      init: (_args, ws) => ws.closeAt(Date.now() + 60 * MINUTE_MS, 4403)
    }, load())
    restoreTimers()
    await app.close()

    installFakeTimers()
    let hasFired = false
    setTimeout(() => { hasFired = true }, 10)
    mock.timers.tick(10)
    t.equal(hasFired, true)
  })
}

/** Sets a distant `closeAt` and replaces it, which starts and stops the check of the clock. */
async function assertCloseAtWorks (t: Test, plugin: typeof websock): Promise<void> {
  const { client } = await start(t, {
    init (_args, ws) {
      ws.closeAt(Date.now() + 60 * MINUTE_MS, 4403)
      return ws.push('welcome')
    },
    handleIn: (_message, _state, ws) => ws.closeAt(Date.now(), 4000, 'expired')
  }, plugin)
  t.equal(await client.next(), 'welcome')
  client.send('expire')
  t.strictSame(await client.closed, { code: 4000, reason: 'expired' })
}

const STUB_RESULTS = { nothing: undefined, 'a number': 123, 'only unref': { unref () {} } }

for (const [name, owner] of Object.entries({ globalThis, 'node:timers': timers })) {
  for (const [result, handle] of Object.entries(STUB_RESULTS)) {
    void t.test(`closeAt works under a stub on ${name} that returns ${result}`, async (t) => {
      mock.method(owner, 'setInterval', () => handle)
      const plugin = loadPluginAgain()
      mock.reset()
      await assertCloseAtWorks(t, plugin)
    })
  }
}

/** Each installs a fake that never runs its tasks. */
const SCHEDULING_FAKES: Record<string, () => unknown> = {
  'the global setImmediate': () => mock.method(globalThis, 'setImmediate', () => {}),
  'process.nextTick': () => { process.nextTick = () => {} },
  'all timers of node:test': () => mock.timers.enable()
}

for (const [title, install] of Object.entries(SCHEDULING_FAKES)) {
  void t.test(`connections run if a test has faked ${title} during the import`, async (t) => {
    const { nextTick } = process
    install()
    const plugin = loadPluginAgain()
    process.nextTick = nextTick
    mock.reset()
    await assertTakesTurns(t, plugin)
  })
}

void t.test('connections run under a fake setImmediate from before the import', async (t) => {
  mock.method(globalThis, 'setImmediate', () => {})
  await assertTakesTurns(t, loadPluginAgain())
})

/** Each message uses up the connection's time slice, and its reply needs a turn of the mailbox. */
async function assertTakesTurns (t: Test, plugin: typeof websock): Promise<void> {
  const { client } = await start(t, {
    handleIn (message, _state, ws) {
      for (const began = performance.now(); performance.now() - began < 6;);
      ws.post(message)
    },
    handleInfo: (info, _state, ws) => ws.push(info as string)
  }, plugin)
  for (const message of ['one', 'two', 'three', 'four']) {
    client.send(message)
    t.equal(await client.next(), message)
  }
}

const MODULE_MOCKS = {
  'is empty': {},
  'has only setTimeout': { setTimeout },
  'has no clearInterval': { setInterval: () => 123 },
  'is an ES module without a default export': { __esModule: true, setInterval, clearInterval },
  'is an ES module with only a default export': { __esModule: true, default: { setTimeout } }
}

for (const [title, exports] of Object.entries(MODULE_MOCKS)) {
  void t.test(`closeAt works if a mock of node:timers ${title}`, async (t) => {
    await assertCloseAtWorks(t, loadPluginWith({ 'node:timers': exports }))
  })
}

void t.test('connections run under an automatic mock of node:timers', async (t) => {
  // As in Jest, the mock has the name of the function that it replaces.
  const timersMock = { setImmediate: mock.fn(function setImmediate () {}) }
  await assertTakesTurns(t, loadPluginWith({ 'node:timers': timersMock }))
})

void t.test('connections run if both modules of timers are mocked', async (t) => {
  await assertTakesTurns(t, loadPluginWith({
    'node:timers': {},
    'node:timers/promises': { setTimeout: delay, setImmediate: nextTurn }
  }))
})

/** Replaces modules, as `jest.mock` does. */
function loadPluginWith (mocks: Record<string, object>): typeof websock {
  const { require: load } = Module.prototype
  mock.method(Module.prototype, 'require', function (this: Module, id: string) {
    return mocks[id] ?? load.call(this, id)
  })
  try {
    return loadPluginAgain()
  } finally {
    mock.reset()
  }
}

void t.test('one tick reaches closeAt without a fake Date', async (t) => {
  mock.timers.enable({ apis: ['setTimeout'] })
  const { client } = await start(t, {
    init: (_args, ws) => ws.closeAt(Date.now() + 30 * MINUTE_MS, 4403, 'expired')
  })
  mock.timers.tick(30 * MINUTE_MS)
  t.strictSame(await client.closed, { code: 4403, reason: 'expired' })
})

void t.test('a client can close after a fake date in the past is restored', async (t) => {
  installFakeTimers(Date.UTC(2025, 0))
  const reasons: string[] = []
  const { app, client } = await start(t, {
    init: (_args, ws) => ws.closeAt(Date.now() + 60 * MINUTE_MS, 4403, 'expired'),
    terminate ({ type }) { reasons.push(type) }
  })
  mock.timers.tick(MINUTE_MS)
  restoreTimers()
  await client.close(1000)
  await app.close()
  t.equal((await client.closed).code, 1000)
  t.strictSame(reasons, ['remote'])
})

void t.test('a timer that a fake clearTimeout has missed does not keep the process', async (t) => {
  const started = mock.method(globalThis, 'setInterval')
  const { client } = await start(t, {
    init: (_args, ws) => ws.ok(ws.postInterval('tick', 7 * MINUTE_MS)),
    handleIn (_message, timer, ws) {
      timer.cancel()
      return ws.push('cancelled')
    },
    handleInfo () {}
  })
  const timer = started.mock.calls.find((call) => call.arguments[1] === 7 * MINUTE_MS)?.result
  t.teardown(() => timers.clearInterval(timer))
  started.mock.restore()
  installFakeTimers()
  client.send('cancel')
  await client.next()
  t.equal(timer?.hasRef(), false)
})
