import t from 'tap'
import type { Engine } from '../../src/index.ts'
import { startNats } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { startEngine } from '../helpers/engines.ts'
import { startProxy } from '../helpers/proxy.ts'
import { buildApp, type App } from '../helpers/server.ts'

const { openEngine } = require('../../example/dist/engine.js') as {
  openEngine: (app: App, variables: NodeJS.ProcessEnv) => Promise<Engine>
}

void t.test('the NATS engine reconnects after its login was rejected twice', {
  skip: skipWithout('nats-server')
}, async (t) => {
  const proxy = await startProxy(t, (await startNats(t)).port)
  const { app } = buildApp(t)
  const node = await startEngine(t, await openEngine(app, { NATS_URL: `127.0.0.1:${proxy.port}` }))
  proxy.send("-ERR 'Authorization Violation'\r\n".repeat(2))
  await node.isUp(1)
  t.strictSame(node.turns, ['up', 'down', 'up'])
})

void t.test('the start fails if NATS rejects the first login', {
  skip: skipWithout('nats-server')
}, async (t) => {
  const { port } = await startNats(t, ['--auth', 'secret'])
  const { app } = buildApp(t)
  await t.rejects(openEngine(app, { NATS_URL: `127.0.0.1:${port}` }), /Authorization Violation/)
})
