import Fastify from 'fastify'
import t from 'tap'
import { createProcedure, typed, type WebsockOptions } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { connect, drive, simulateRemoteCrash } from '../../src/testing/index.ts'
import { exactTest } from '../helpers/frozen-clock.ts'
import { startServer, type Teardown } from '../helpers/server.ts'
import { turns } from '../helpers/until.ts'

const procedure = createProcedure()
const join = (reloadAfterCrash: boolean) => procedure.join({
  message: typed<string>(), reloadAfterCrash, handler: (_input, call) => call.subscribe('score')
})

async function start (t: Teardown, options: WebsockOptions = {}) {
  const store = { score: 0 }
  const route = {
    websocketHandler: {
      init (_request: unknown, ws: any) { ws.subscribe('score') },
      handleGap: (_gap: unknown, _state: unknown, ws: any) => ws.push(`${store.score}`)
    }
  }
  const server = await startServer(t, (app) => {
    app.get('/score', route)
    app.get('/calls', { websocketHandler: { procedures: { view: join(true), chat: join(false) } } })
  }, { websock: options, fastify: { forceCloseConnections: true } })
  return { ...server, route, store }
}

void t.test('runs `handleGap` and ends the joins that ask for it, without an engine', async (t) => {
  const { app, store } = await start(t)
  const page = await connect(app, '/score')
  const { api }: any = await connect(app, '/calls')
  const [view, chat] = [await api.view(), await api.chat()]

  store.score = 3
  await simulateRemoteCrash(app)

  t.equal(await page.next(), 3)
  t.has(await view.revoked(), { statusCode: 503 })
  app.websock.broadcast('score', 'hello')
  t.equal(await chat.next(), 'hello')
})

void t.test('lets a listener finish first, and is counted and logged', async (t) => {
  const { app, logs, store } = await start(t, { engine: new MemoryNetwork().createEngine() })
  app.websock.subscribe('score', {
    async handleGap () {
      await turns()
      store.score++
    }
  })
  const page = await connect(app, '/score')
  await app.websock.engineReady()

  for (const count of [1, 2]) {
    await simulateRemoteCrash(app)
    t.equal(await page.next(), count)
    t.equal(app.websock.stats().engine?.suspectedCrashes, count)
  }
  t.match(logs.map(({ msg }) => msg), [/^another node is silent/])
})

exactTest('needs no timer of the app, for any number of connections', async (t) => {
  const { app, route } = await start(t)
  const pages = []
  for (let n = 0; n < 60; n++) pages.push(await drive(route as any, { app, url: '/score' }))
  await simulateRemoteCrash(app)
  for (const page of pages) await page.settled()
  t.strictSame(pages.map(({ sent }) => sent), pages.map(() => [0]))
})

void t.test('reaches each of more listeners than one slice of the planning has', async (t) => {
  const { app } = await start(t)
  const calls = Array.from({ length: 4_500 }, () => 0)
  for (const n of calls.keys()) app.websock.subscribe(`room ${n}`, { handleGap () { calls[n]!++ } })
  await simulateRemoteCrash(app)
  t.strictSame(new Set(calls), new Set([1]))
})

void t.test('does nothing with `remoteGaps: false`', async (t) => {
  const { app } = await start(t, { remoteGaps: false })
  const page = await connect(app, '/score')
  await simulateRemoteCrash(app)
  app.websock.broadcast('score', '1')
  t.equal(await page.next(), 1)
})

void t.test('rejects for an app without the plugin', async (t) => {
  await t.rejects(simulateRemoteCrash(Fastify()), { code: 'FST_WEBSOCK_UNEXPECTED' })
})
