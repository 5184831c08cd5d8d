// Runs two nodes of the production app through faults, while three users write without a pause.
import type { Test } from 'tap'
import { FUZZ_SEED, pick, randomFrom } from '../helpers/random.ts'
import { startDatabaseLink } from './database-link.ts'
import { startNode, type Project } from './project.ts'
import { AUDIT, Traffic, UNKNOWN } from './traffic.ts'
import { eventually, openUser, RETRY, type Lifetimes, type User } from './user.ts'

const TERMINATE_A_TRANSACTION = `
  SELECT pg_terminate_backend(pid) FROM pg_stat_activity
  WHERE application_name = '' AND xact_start IS NOT NULL AND pid <> pg_backend_pid() LIMIT 1`

export async function testFaults (t: Test, project: Project): Promise<void> {
  const { postgres, redis } = project
  await postgres.query(AUDIT)

  await t.test('loses no write in a rolling deploy', async (t) => {
    const { nodes, users, traffic, addNode } = await startApp(t, project)
    for (const node of nodes) {
      moveUsers(users, node.port, (await addNode()).port)
      t.equal(await node.stop('SIGTERM'), 0)
      await traffic.progress()
    }
    await traffic.check(t, postgres)
    t.strictSame(traffic.failures, [])
  })

  await t.test('loses no write when a node is killed', async (t) => {
    const { nodes: [first, second], users, traffic } = await startApp(t, project)
    moveUsers(users, first.port, second.port)
    await first.stop('SIGKILL')
    await traffic.progress()
    await traffic.check(t, postgres)
    t.strictSame(traffic.failures, [])
  })

  await t.test('keeps writing in a broker outage, and marks the views as stale', async (t) => {
    const { broker, users, traffic } = await startApp(t, project)
    await broker.stop()
    await eventually(() => users.every(({ view }) => view.status === 'stale'))
    await traffic.progress()
    await broker.start()
    await eventually(() => users.every(({ view }) => view.status === 'live'))
    await traffic.progress()
    await traffic.check(t, postgres)
    t.strictSame(traffic.failures, [])
  })

  await t.test('reports the writes that fail while the database is down', async (t) => {
    const { nodes, users, traffic } = await startApp(t, project)
    await postgres.stop()
    if (redis === undefined) {
      await eventually(() => users.every(({ view }) => view.status === 'stale'))
    } else {
      // A join ends 5 s after its node has lost the broker, which must not happen here.
      const graceEndsAt = Date.now() + 10_000
      await eventually(() => traffic.failures.length > 0 && Date.now() > graceEndsAt)
      t.strictSame(users.map(({ view }) => view.status), ['live', 'live', 'live'])
    }
    t.equal((await fetch(`http://127.0.0.1:${nodes[0].port}/ready`)).status, 200)
    await postgres.start()
    await traffic.progress()
    await traffic.check(t, postgres)
    const outcomes = new Set(traffic.failures.map(({ outcome }) => outcome))
    t.ok(outcomes.has(`${UNKNOWN}: Internal Server Error`), "shows the server's message")
    t.strictSame([...outcomes].filter((outcome) => !outcome.startsWith(UNKNOWN)), [])
  })

  await t.test('writes once and in order on a flapping link with failing queries', async (t) => {
    const { nodes, users, traffic } = await startApp(t, project)
    const random = randomFrom(FUZZ_SEED)
    for (let flaps = 0; flaps < 6; flaps++) {
      const user = pick(random, users)
      // The client receives no reply, so it retries both failed and committed calls.
      user.link.isMute = true
      await eventually(async () => (await postgres.query(TERMINATE_A_TRANSACTION)).length > 0)
      user.link.targetPort = pick(random, nodes).port
      user.link.isMute = false
      user.link.cut()
      await traffic.progress()
    }
    await traffic.check(t, postgres)
  })

  await t.test('loses no write when a token expires', async (t) => {
    const lifetimes = { first: '3s', later: '1h', laterClaims: { role: 'guest' } }
    const { users, traffic } = await startApp(t, project, lifetimes)
    await eventually(() => users.every(({ login }) => login.expiries > 0))
    await traffic.progress()
    await traffic.check(t, postgres)
    t.strictSame(traffic.failures, [])
  })

  await t.test('renews a login on its connection', async (t) => {
    const { users, traffic } = await startApp(t, project, { first: '15s', later: '1h' })
    const expiredAt = Date.now() + 15_000
    await eventually(() => Date.now() > expiredAt)
    await traffic.progress()
    await traffic.check(t, postgres)
    t.strictSame(users.map(({ login }) => login), users.map(() => ({ refreshes: 1, expiries: 0 })))
  })

  await t.test('removes a user in a broker outage, and confirms it afterwards', async (t) => {
    const { broker, users: [ann, bob, eve], traffic } = await startApp(t, project)
    const { listId } = traffic
    const removeBob = () => ann.api.members.remove({ listId, user: bob.name }, RETRY)
    await broker.stop()
    await t.rejects(removeBob(), { code: 'SERVICE_UNAVAILABLE' })
    await t.rejects(bob.api.items.add({ listId, text: 'Tea' }), { code: 'FORBIDDEN' })

    await broker.start()
    await eventually(() => removeBob().then(() => true, falseIfUnconfirmed))
    await eventually(() => bob.view.status.startsWith('ended'))
    await traffic.check(t, postgres, [ann, eve])
    t.strictSame(bob.view.items, [])
    t.strictSame(traffic.failures.filter(({ text }) => !text.startsWith(bob.name)), [])
  })
}

/** Starts two nodes, and three members of a new list. Resolves when all of them are writing. */
async function startApp (t: Test, project: Project, lifetimes?: Lifetimes) {
  const database = await startDatabaseLink(t, project.postgres)
  const addNode = () => startNode(t, project, { DATABASE_URL: database.url })
  const nodes = await Promise.all([addNode(), addNode()])
  const users = await Promise.all([
    openUser(t, project, 'ann', nodes[0].port, lifetimes),
    openUser(t, project, 'bob', nodes[1].port, lifetimes),
    openUser(t, project, 'eve', nodes[0].port, lifetimes)
  ])
  const [{ api }] = users
  const listId = await api.lists.create({ name: t.name }, RETRY)
  for (const user of users) {
    await api.members.add({ listId, user: user.name }, RETRY)
    user.watch(listId)
  }
  await eventually(() => users.every(({ view }) => view.status === 'live'))
  const traffic = new Traffic(listId, users)
  await traffic.progress()
  // Redis restarts without its data.
  const broker = project.redis ?? { stop: database.cutBroker, start: database.restoreBroker }
  return { broker, nodes, users, traffic, addNode }
}

/** Sends the next connections to another node, as a load balancer does. */
function moveUsers (users: readonly User[], fromPort: number, toPort: number): void {
  for (const { link } of users) {
    if (link.targetPort === fromPort) link.targetPort = toPort
  }
}

function falseIfUnconfirmed (error: { statusCode?: number }): false {
  if (error.statusCode !== 503) throw error
  return false
}
