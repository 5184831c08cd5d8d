// The readiness checks of the production app's server.ts and of two-nodes.ts, in real time.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { setTimeout as later } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { createRedis, findFreePort, startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { connect } from '../helpers/client.ts'
import { startProgram } from '../helpers/example.ts'
import { ROOT } from '../helpers/manual/pages.ts'
import { startHaproxy } from '../helpers/proxy/haproxy.ts'
import { startDistantLink } from '../helpers/pubsub/busy-node.ts'
import { isRefused } from '../helpers/tcp.ts'
import { until } from '../helpers/until.ts'
import { startPosts } from './posts.ts'
import { copyServer, engineOf, makeBusy, runCopy, startCopy } from './production.ts'

const PHASE_MS = 15_000
const OPTIONS = { skip: skipWithout('redis-server'), timeout: 300_000 }
const WITH_HAPROXY = { ...OPTIONS, skip: OPTIONS.skip || skipWithout('haproxy') }
/** Long enough for three checks to fail, if each had only the interval as its timeout. */
const STALL_MS = 7_000

void t.test('two busy nodes behind HAProxy fail no request', { ...WITH_HAPROXY }, async (t) => {
  const file = copyServer(t, 'real')
  const redis = await startRedis(t)
  const { port: redisPort } = await startDistantLink(t, redis.port)
  const nodes = [await startCopy(t, file, { redisPort }), await startCopy(t, file, { redisPort })]
  const haproxy = await startHaproxy(t, nodes.map(({ process }) => process.port))

  async function runPhase (t: Test, begin: () => Promise<unknown>, connected: boolean) {
    const stopPosts = startPosts(t, `${haproxy.url}/orders`)
    await begin()
    for (const node of nodes) {
      await until(async () => {
        const engine = await engineOf(node)
        return engine.connected === connected && !engine.ready
      })
    }
    await later(PHASE_MS)
    t.strictSame(Object.keys(await stopPosts()), ['204'], 'every request is served')
    t.strictSame(await haproxy.countFailedChecks(), [0, 0], 'no health check has failed')
  }

  async function stallNodes (): Promise<void> {
    for (const { process } of nodes) process.child.kill('SIGSTOP')
    await later(STALL_MS)
    for (const { process } of nodes) process.child.kill('SIGCONT')
  }

  await t.test('busy', { ...OPTIONS }, (t) =>
    runPhase(t, () => Promise.all(nodes.map(makeBusy)), true))
  await t.test('both nodes stall', { ...OPTIONS }, (t) => runPhase(t, stallNodes, true))
  await t.test('Redis is killed', { ...OPTIONS }, (t) => runPhase(t, () => redis.kill(), false))
  await t.test('Redis is restarted', { ...OPTIONS }, (t) => runPhase(t, () => redis.start(), true))
})

void t.test('HAProxy takes a node back before it removes the next', {
  ...WITH_HAPROXY
}, async (t) => {
  const [restarted, next] = [await startStub(t), await startStub(t)]
  next.isReady = true
  const haproxy = await startHaproxy(t, [restarted.port, next.port])
  // The worst moment is just after a check of the restarted node.
  await until(() => restarted.failedChecks >= 3)
  restarted.isReady = true
  next.isReady = false

  const stopPosts = startPosts(t, `${haproxy.url}/orders`)
  await until(() => next.failedChecks >= 4)
  t.strictSame(Object.keys(await stopPosts()), ['204'], 'every request is served')
})

void t.test('a node that starts without Redis listens only once it has it', {
  ...OPTIONS
}, async (t) => {
  const redis = await createRedis(t)
  const port = await findFreePort()
  const node = runCopy(t, copyServer(t, 'real'), { redisPort: redis.port, port })
  await node.process.next('starting', 60_000)
  await later(PHASE_MS)
  t.equal(await isRefused(port), true, 'not even after the timeout of engineReady')

  await Promise.all([node.process.next('ready', 60_000), redis.start()])
  t.equal(await statusOf(`http://127.0.0.1:${port}/ready`), 200)
  node.process.child.kill('SIGKILL')
  t.ok((await node.log).some(({ msg }) => msg === 'still waiting for the broker'))
})

void t.test('a node of two-nodes.ts is healthy once it has been ready', {
  ...OPTIONS
}, async (t) => {
  const redis = await createRedis(t)
  const node = await startProgram(t, ['node', 'two-nodes.ts', '0'], join(ROOT, 'example'), {
    REDIS_URL: `redis://127.0.0.1:${redis.port}`
  })
  const url = node.http('/healthz')
  t.equal(await statusOf(url), 503)

  await redis.start()
  await until(async () => await statusOf(url) === 200)
  const ann = await connect(t, node.ws('/ws/chat/lobby?nick=ann'))
  await ann.next()
  await redis.kill()
  ann.send({ event: 'say', text: 'hello', ref: 'a' })
  t.equal((await ann.closed).code, 1013, 'the node has noticed the outage')
  t.equal(await statusOf(url), 200)
})

/** Starts a stand-in for a node, whose readiness the test can change at an exact moment. */
async function startStub (t: Test) {
  const stub = { port: 0, isReady: false, failedChecks: 0 }
  const server = createServer((request, response) => {
    const fails = request.url === '/ready' && !stub.isReady
    if (fails) stub.failedChecks++
    response.writeHead(fails ? 503 : 204).end()
  })
  t.teardown(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  stub.port = (server.address() as AddressInfo).port
  return stub
}

async function statusOf (url: string): Promise<number> {
  return (await fetch(url)).status
}
