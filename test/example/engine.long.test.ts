import { execFile } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { inspect, promisify } from 'node:util'
import t, { type Test } from 'tap'
import type { Engine } from '../../src/index.ts'
import { createFolder, startNats } from '../helpers/brokers.ts'
import { startEngine } from '../helpers/brokers/engines.ts'
import { skipWithout } from '../helpers/browser.ts'
import { loadExample } from '../helpers/built.ts'
import { startProxy } from '../helpers/proxy.ts'
import { buildApp, type App } from '../helpers/server.ts'
import { errorOf } from '../helpers/until.ts'

const SERVER = join(import.meta.dirname, '../../example/server.ts')

const { openEngine } = loadExample('engine') as {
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

void t.test('the address in NATS_URL', { skip: skipWithout('nats-server') }, async (t) => {
  /** Connects, and returns the messages that were logged. */
  async function open (t: Test, url: string): Promise<unknown[]> {
    const { app, logs } = buildApp(t)
    const node = await startEngine(t, await openEngine(app, { NATS_URL: url }))
    t.strictSame(node.turns, ['up'], url)
    return logs.map(({ msg }) => msg)
  }

  await t.test('can have a user and a password, percent-encoded or not', async (t) => {
    const { port } = await startNats(t, ['--user', 'ann@app', '--pass', '1:@+%'])
    for (const login of ['nats://ann%40app:1%3A%40%2B%25', 'ann@app:1:@+%']) {
      t.strictSame(await open(t, `${login}@127.0.0.1:${port}`), [])
    }
  })

  await t.test('can have a token', async (t) => {
    const token = 'a:b/c?d#é'
    const { port } = await startNats(t, ['--auth', token])
    t.strictSame(await open(t, `nats://${encodeURIComponent(token)}@127.0.0.1:${port}`), [])
  })

  await t.test('can have any form that the NATS client accepts', async (t) => {
    const { port } = await startNats(t)
    const host = `127.0.0.1:${port}`
    for (const url of [
      host, `localhost:${port}`, ` nats://${host}\n`, `tls://${host}`, `nats://${host}/?by=a@b`,
      `[::ffff:127.0.0.1]:${port}`, `::ffff:${host}`, `nats://ann:pw@[::ffff:127.0.0.1]:${port}`,
      `nats://ann:unneeded@${host}`, `nats://ann:a%@${host}`, `%ff@${host}`, `nats://@${host}`,
      `nats://${host},nats://${host}`, `nats://ann:pw@${host},nats://ann:pw@${host}`
    ]) {
      t.strictSame(await open(t, url), [])
    }
  })

  await t.test('fails the start if its login is wrong, even if none is needed', async (t) => {
    const config = join(createFolder(t), 'nats.conf')
    await writeFile(config, 'authorization { users: [{ user: a, password: b }] }\nno_auth_user: a')
    const host = `127.0.0.1:${(await startNats(t, ['-c', config])).port}`
    t.strictSame(await open(t, host), [])

    const env = { PORT: '0', NATS_URL: `nats://ann:wrong@${host}` }
    const running = promisify(execFile)(process.execPath, [SERVER], { env })
    t.teardown(() => running.child.kill('SIGKILL'))
    t.match(await errorOf(running), { code: 1, stderr: /Authorization Violation/ })
  })

  await t.test('fails the start if it is wrong, without revealing the password', async (t) => {
    const { port } = await startNats(t, ['--user', 'ann', '--pass', 'right'])
    for (const [url, message] of [
      [`nats://ann:hunter2@127.0.0.1:${port}`, /Authorization Violation/],
      [`nats://ann:hunter2/x@127.0.0.1:${port}`, /NATS_URL is invalid/],
      ['nats://ann:hunter2@127.0.0.1:port', /NATS_URL is invalid/]
    ] as const) {
      const { app, logs } = buildApp(t)
      const error = await errorOf(openEngine(app, { NATS_URL: url }))
      t.match(error, { message })
      t.notMatch(inspect([error, logs], { depth: null }), 'hunter2')
    }
  })
})
