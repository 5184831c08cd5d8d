// Takes the plain clients in Python and Chromium through faults, while the tablet keeps sending.
import t, { type Test } from 'tap'
import { skipOnWindows, skipWithout } from '../../helpers/browser.ts'
import { startRedis } from '../../helpers/brokers.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { startDistantLink } from '../../helpers/pubsub/busy-node.ts'
import {
  createProject, eventually, openScoreboard, readSaved, skipWithoutPython, startNode, startTablet,
  type Node
} from './plain-clients.ts'

const skip = skipOnWindows('A shutdown by signal') || skipWithoutPython() ||
  skipWithout('chromium') || skipWithout('redis-server')

const SHORT_FIRST_TOKENS = `
  const users = new Set()
  app.addHook('onSend', async (request, _reply, payload) => {
    if (request.url !== '/token' || users.has(request.body.user)) return payload
    users.add(request.body.user)
    return app.jwt.sign({ sub: request.body.user }, { expiresIn: '8s' })
  })`

// Most of the time passes in the clients' timers.
t.jobs = 3

void t.test('a dead link', { skip }, async (t) => {
  const app = await startApp(t)
  app.tabletLink.blackHole()
  app.pageLink.blackHole()
  await eventually(() => app.tablet.log.includes('TimeoutError'))
  await eventually(() => app.page.countSockets() > 1)
  await app.check()
})

void t.test('a broker outage', { skip }, async (t) => {
  const app = await startApp(t)
  await app.redis.stop()
  app.tabletLink.cut()
  app.pageLink.cut()
  await eventually(() => app.page.countSockets() > 1)
  await app.check()
})

void t.test('an expired token', { skip }, async (t) => {
  const app = await startApp(t, SHORT_FIRST_TOKENS)
  const countTokens = (node: Node) => node.countInLog('"url":"/token"')
  await eventually(() => app.nodes.every((node) => countTokens(node) > 1))
  await app.check()
  t.strictSame(app.nodes.map(countTokens), [2, 2])
})

void t.test('a rolling deploy', { skip }, async (t) => {
  const app = await startApp(t)
  for (const [index, link] of [app.tabletLink, app.pageLink].entries()) {
    link.targetPort = (await app.addNode()).port
    t.equal(await app.nodes[index]!.stop('SIGTERM'), 0)
    await app.progress()
  }
  await app.check()
  t.match(app.tablet.log, 'Reconnecting after 1012')
})

void t.test('a node that is killed after a save, before its reply arrives', { skip }, async (t) => {
  const app = await startApp(t)
  await app.pause()
  app.tabletLink.isMute = true
  app.resume()
  await eventually(() => readSaved(app.project).length > app.tablet.saved)
  app.tabletLink.targetPort = app.nodes[1].port
  await app.nodes[0].stop('SIGKILL')
  app.tabletLink.isMute = false
  app.tabletLink.cut()
  await app.check()
})

void t.test('a page whose node is killed before the last points are saved', { skip }, async (t) => {
  const app = await startApp(t)
  await app.nodes[1].stop('SIGKILL')
  await eventually(async () => await app.page.readStatus() === 'Reconnecting')
  await app.progress()
  await app.pause()
  app.pageLink.targetPort = app.nodes[0].port
  await app.checkOutcome()
})

/** Starts a tablet on one node and a page on another, with a distant broker between them. */
async function startApp (t: Test, extra?: string) {
  const project = createProject(t, extra)
  const redis = await startRedis(t)
  const { port } = await startDistantLink(t, redis.port)
  const addNode = () => startNode(t, project, { REDIS_URL: `redis://127.0.0.1:${port}` })
  const nodes = [await addNode(), await addNode()] as const
  const tabletLink = await startProxy(t, nodes[0].port)
  const pageLink = await startProxy(t, nodes[1].port)
  const page = await openScoreboard(t, pageLink.port)
  const tablet = startTablet(t, project, tabletLink.port)

  // This stays below the first path's rate limit. Neighbours differ, so that a swap shows.
  const sent: number[] = []
  let isSending = true
  const traffic = setInterval(() => {
    if (isSending && sent.length < tablet.saved + 5) {
      sent.push(sent.length % 100 + 1)
      tablet.stdin.write(`${sent.at(-1)}\n`)
    }
  }, 20)
  t.teardown(() => clearInterval(traffic))

  function resume (): void {
    isSending = true
  }

  async function pause (): Promise<void> {
    isSending = false
    await eventually(() => tablet.saved === sent.length)
  }

  async function progress (): Promise<void> {
    const goal = tablet.saved + 20
    await eventually(() => tablet.saved >= goal)
  }

  async function checkOutcome (): Promise<void> {
    t.strictSame(readSaved(project), sent, 'each message is saved once and in order')
    const total = sent.reduce((sum, points) => sum + points)
    await eventually(async () => await page.readTotal() === total)
    await eventually(async () => await page.readStatus() === 'Live')
    t.strictSame(page.errors, [])
    tablet.stdin.end()
    t.equal(await tablet.exited, 0, tablet.log)
  }

  async function check (): Promise<void> {
    await progress()
    await pause()
    await checkOutcome()
  }

  await eventually(async () => await page.readTotal() > 0)
  const steps = { addNode, resume, pause, progress, check, checkOutcome }
  return { project, redis, nodes, tabletLink, pageLink, tablet, page, ...steps }
}
