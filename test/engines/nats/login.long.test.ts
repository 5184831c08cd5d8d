import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { natsEngine } from '../../../src/engines/nats-engine.ts'
import { startNats } from '../../helpers/brokers.ts'
import { openNats } from '../../helpers/brokers/engines.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { ready, startNode } from '../../helpers/pubsub/cluster.ts'
import { HTTPS, type TestServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'
import { startConfigured, untilStatus } from './server.ts'

const skip = skipWithout('nats-server')
// Each test has its own broker, and mostly waits.
t.jobs = 4

const SECRET = 'old-secret'
// The client notices some failed attempts only at its `timeout`.
const PERSISTENT = { timeout: 500, waitOnFirstConnect: true }

for (const { name, field, login } of [
  { name: 'token', field: 'token', login: { token: SECRET } },
  { name: 'password', field: 'user: app, password', login: { user: 'app', pass: SECRET } }
]) {
  void t.test(`a rejected ${name} is logged once for each outage`, { skip }, async (t) => {
    const configurationOf = (secret: string): string => `authorization { ${field}: "${secret}" }`
    const broker = await startConfigured(t, configurationOf(SECRET))
    const connection = await openNats(t, broker.port, { ...PERSISTENT, ...login })
    const node = await startNode(t, natsEngine(connection))
    const rotate = async (secret: string): Promise<void> => {
      await writeFile(join(broker.folder, 'server.conf'), configurationOf(secret))
      await broker.reload(/Reloaded server configuration/)
    }
    for (const outages of [1, 2]) {
      await ready(node)
      await rotate('new-secret')
      await untilStatus(connection, 'error', 3)
      const violations = problemsOf(node).filter((reason) => reason === 'Authorization Violation')
      t.equal(violations.length, outages)
      await rotate(SECRET)
    }
    t.notMatch(JSON.stringify(node.logs), SECRET)
  })
}

void t.test('a login above `max_connections` is logged once', { skip }, async (t) => {
  const full = await startConfigured(t, 'max_connections: 1')
  await openNats(t, full.port)
  const proxy = await startProxy(t, (await startNats(t)).port)
  const connection = await openNats(t, proxy.port, PERSISTENT)
  const node = await startNode(t, natsEngine(connection))
  await ready(node)
  proxy.targetPort = full.port
  proxy.cut()
  await untilStatus(connection, 'error', 2)
  t.strictSame(problemsOf(node), ['maximum connections exceeded'])
})

void t.test('a missing client certificate is logged once for each outage', { skip }, async (t) => {
  const [cert, key] = ['cert', 'key'].map((name) =>
    JSON.stringify(join(import.meta.dirname, `../../fixtures/localhost-${name}.pem`)))
  const files = `cert_file: ${cert}, key_file: ${key}`
  const broker = await startConfigured(t, `tls { ${files} }`)
  const connection = await openNats(t, broker.port, {
    ...PERSISTENT, servers: `localhost:${broker.port}`, tls: { ca: HTTPS.cert.toString() }
  })
  const node = await startNode(t, natsEngine(connection))
  const restart = async (verify: boolean): Promise<void> => {
    await writeFile(join(broker.folder, 'server.conf'), `tls { ${files}, verify: ${verify} }`)
    await broker.restart()
  }
  for (const outages of [1, 2]) {
    await ready(node)
    await restart(true)
    await until(() => problemsOf(node).length >= outages, 'a log entry')
    await untilStatus(connection, 'reconnecting', 3)
    t.equal(problemsOf(node).length, outages)
    t.match(problemsOf(node).at(-1), /certificate/)
    await restart(false)
  }
})

// The proxy sends these errors, because most need a server with an operator and signed JWTs.
for (const reason of [
  'User Authentication Expired',
  'User Authentication Revoked',
  'Account Authentication Expired',
  'Authentication Timeout',
  'maximum account active connections exceeded'
]) {
  void t.test(`"${reason}" is logged`, { skip }, async (t) => {
    const proxy = await startProxy(t, (await startNats(t)).port)
    const node = await startNode(t, natsEngine(await openNats(t, proxy.port)))
    await ready(node)
    proxy.send(`-ERR '${reason}'\r\n`)
    await until(() => problemsOf(node).length > 0, 'a log entry')
    t.strictSame(problemsOf(node), [reason])
  })
}

void t.test('rejected calls of another user of the connection are not logged', {
  skip
}, async (t) => {
  const { port } = await startConfigured(t, 'max_subscriptions: 2, authorization { users: [' +
    '{ user: app, password: app, permissions: { publish: "websock.>" } }] }')
  const connection = await openNats(t, port, { user: 'app', pass: 'app' })
  const node = await startNode(t, natsEngine(connection))
  await ready(node)
  connection.publish('denied')
  connection.subscribe('third')
  await untilStatus(connection, 'error', 2)
  t.strictSame(problemsOf(node), [])
})

function problemsOf ({ logs }: TestServer): Array<string | undefined> {
  return logs
    .filter(({ msg }) => msg === 'the engine reports a problem')
    .map(({ err }) => err?.message)
}
