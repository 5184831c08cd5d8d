// Restarts two copies of the production app's server.ts behind a proxy, in real time.
import { setTimeout as later } from 'node:timers/promises'
import t from 'tap'
import { findFreePort, startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { connect } from '../helpers/client.ts'
import { startHaproxy } from '../helpers/proxy/haproxy.ts'
import { startNginx } from '../helpers/proxy/nginx.ts'
import { NGINX_DIRECTIVES } from './cluster.ts'
import { expectServed, startPosts } from './posts.ts'
import { copyServer, startCopy } from './production.ts'

/** Two of HAProxy's health checks, of which one must succeed. */
const RISE_MS = 2_000

void t.test('a rolling restart serves HTTP although some clients never finish', {
  skip: skipWithout('nginx') || skipWithout('redis-server'), timeout: 300_000
}, async (t) => {
  const file = copyServer(t, 'real')
  const { port: redisPort } = await startRedis(t)
  const start = (port: number) => startCopy(t, file, { redisPort, port })
  const ports = [await findFreePort(), await findFreePort()]
  const nodes = await Promise.all(ports.map(start))
  const proxyPort = await startNginx(t, ports, NGINX_DIRECTIVES)

  const stopPosts = startPosts(t, `http://127.0.0.1:${proxyPort}/orders`)
  for (const { process: { child, exited, port } } of nodes) {
    const unreachable = await connect(t, `ws://127.0.0.1:${port}/ws`)
    unreachable.socket.pause()
    const events = await fetch(`http://127.0.0.1:${port}/events`)

    const startedAt = performance.now()
    child.kill('SIGTERM')
    await t.rejects(events.text(), { message: 'terminated' })
    t.equal(await exited, 0)
    t.comment(`the shutdown took ${Math.round(performance.now() - startedAt)} ms`)
    await start(port)
  }
  expectServed(t, await stopPosts())
})

void t.test('a rolling restart behind HAProxy fails no request', {
  skip: skipWithout('haproxy') || skipWithout('redis-server'), timeout: 300_000
}, async (t) => {
  const file = copyServer(t, 'real')
  const { port: redisPort } = await startRedis(t)
  const start = (port: number) => startCopy(t, file, { redisPort, port })
  const ports = [await findFreePort(), await findFreePort()]
  const nodes = await Promise.all(ports.map(start))
  const haproxy = await startHaproxy(t, ports)

  const stopPosts = startPosts(t, `${haproxy.url}/orders`)
  for (const { process: { child, exited, port } } of nodes) {
    child.kill('SIGTERM')
    t.equal(await exited, 0)
    await start(port)
    await later(RISE_MS)
  }
  t.strictSame(Object.keys(await stopPosts()), ['204'], 'every request is served')
})
