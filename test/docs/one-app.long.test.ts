import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { apiOf, joinRoom, openClient, untilClosed } from '../helpers/client/open-client.ts'
import { startProxy, type Proxy } from '../helpers/proxy.ts'
import type { TestServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'
import { startNode, type Deployment } from './one-app.ts'
import type { Library } from './one-app-chat.ts'
import { inboxOf, readChecklist } from './published-code.ts'

// An office uses an app that is made of several pages of the manual. All users share one address,
// and each has a tab on either node.

const USERS = Array.from({ length: 30 }, (_, n) => `colleague.number.${n}@office.example.com`)
const LOBBY = { room: 'lobby' }
const STALL_MS = 5000
/** No call may time out because the machine is busy. */
const PATIENT = { timeoutMs: 60_000 }

type Office = Awaited<ReturnType<typeof openOffice>>
type Tab = Awaited<ReturnType<typeof openTab>>

for (const library of ['typebox', 'zod'] as const) {
  void t.test(`the pages work in one app with ${library}`, {
    skip: skipWithout('redis-server')
  }, async (t) => {
    const office = await openOffice(t, library)
    await t.test('a network stall closes nobody', (step) => stall(step, office))
    await t.test('a logout closes only its user', (step) => logOut(step, office))
    await t.test('a restart loses no message', (step) => restart(step, office))
    await t.test('a notification reaches only its user', (step) => notify(step, office))
    t.strictSame(office.deployment.errors, [])
  })
}

async function stall (t: Test, office: Office): Promise<void> {
  const { rateLimit } = await readChecklist()
  const callsAtHalfTheRate = rateLimit.messages / rateLimit.intervalMs * STALL_MS / 2

  // What the users send during a stall arrives together, so the test need not wait that long.
  const resume = office.links[0].pause()
  const calls = [chat(office, 'during the stall')]
  for (const { api } of office.tabs.filter(({ link }) => link === office.links[0])) {
    for (let count = 0; count < callsAtHalfTheRate; count++) {
      calls.push(api.greet(LOBBY, PATIENT))
    }
  }
  resume()
  await Promise.all(calls)

  await checkChats(t, office)
  t.strictSame(office.tabs.flatMap(({ closeCodes }) => closeCodes), [])
}

async function logOut (t: Test, office: Office): Promise<void> {
  const { user, cookie } = office.tabs[0]!
  const ownTabs = office.tabs.filter((tab) => tab.user === user)
  office.tabs = office.tabs.filter((tab) => tab.user !== user)

  const [response] = await Promise.all([
    office.nodes[0].app.inject({ method: 'POST', url: '/logout', headers: { cookie } }),
    chat(office, 'during the logout')
  ])
  t.equal(response.statusCode, 204)

  const withOldCookie = await connectAs(t, office.links[1], user, cookie)
  for (const { client } of [...ownTabs, withOldCookie]) {
    t.strictSame(await untilClosed(client), { code: 4401, reason: 'LOGGED_OUT' })
  }
  await checkChats(t, office)
  t.strictSame(office.tabs.flatMap(({ closeCodes }) => closeCodes), [])
}

async function restart (t: Test, office: Office): Promise<void> {
  const { nodes, links, tabs } = office
  for (const [stopped, other] of [[0, 1], [1, 0]] as const) {
    // As behind a load balancer, the other node has to accept every tab.
    for (const link of links) link.targetPort = nodes[other].port
    await Promise.all([chat(office, `while node ${stopped} stops`), nodes[stopped].app.close()])
    await chat(office, `while node ${stopped} is down`)
    nodes[stopped] = await office.addNode()
    await checkChats(t, office)
  }
  t.strictSame(new Set(tabs.flatMap(({ closeCodes }) => closeCodes)), new Set([1012]))
}

async function notify (t: Test, { nodes, tabs }: Office): Promise<void> {
  await until(() => tabs.every(({ inbox, closeCodes }) => inbox.joins.length > closeCodes.length))
  for (const { app } of nodes) {
    for (const user of USERS) app.websock.broadcast(inboxOf(user), { to: user })
  }
  await until(() => tabs.every(({ inbox }) => inbox.messages.length >= nodes.length))
  t.strictSame(
    tabs.map(({ inbox }) => inbox.messages),
    tabs.map(({ user }) => [{ to: user }, { to: user }])
  )
}

/** Sends a message from every tab, and records its confirmation. */
async function chat ({ tabs, confirmed }: Office, occasion: string): Promise<void> {
  await Promise.all(tabs.map(async ({ api, user }, index) => {
    const text = `tab ${index} ${occasion}`
    await api.say({ ...LOBBY, text }, { ...PATIENT, retry: true })
    confirmed.push(`${user}: ${text}`)
  }))
}

async function checkChats (t: Test, { tabs, confirmed }: Office): Promise<void> {
  await until(() => tabs.every(({ lobby }) => lobby.messages.length >= confirmed.length))
  const screens = tabs.map(({ lobby }) =>
    lobby.messages.map(({ nick, text }) => `${nick}: ${text}`))
  t.equal(new Set(screens.map(String)).size, 1, 'all tabs show the same messages in one order')
  t.strictSame(screens[0]!.sort(), confirmed.sort(), 'each confirmed message appears once')
  t.strictSame(tabs.flatMap(({ rooms }) => rooms.flatMap(({ errors }) => errors)), [])
}

async function openOffice (t: Test, library: Library) {
  const distantRedis = await startProxy(t, (await startRedis(t)).port)
  distantRedis.delayMs = 10
  const deployment: Deployment = {
    library, redisPort: distantRedis.port, loggedOut: new Set(), errors: []
  }
  const addNode = () => startNode(t, deployment)
  const nodes: [TestServer, TestServer] = [await addNode(), await addNode()]
  const links = [await startProxy(t, nodes[0].port), await startProxy(t, nodes[1].port)] as const

  const tabs: Tab[] = []
  for (const user of USERS) {
    const cookie = await logIn(nodes[0], user)
    tabs.push(...await Promise.all(links.map((link) => openTab(t, link, user, cookie))))
  }
  return { deployment, addNode, nodes, links, tabs, confirmed: [] as string[] }
}

async function logIn ({ app }: TestServer, name: string): Promise<string> {
  const body = { name, password: 'right' }
  const { cookies } = await app.inject({ method: 'POST', url: '/login', body })
  return `token=${cookies[0]!.value}`
}

async function openTab (t: Test, link: Proxy, user: string, cookie: string) {
  const { client, closeCodes } = await connectAs(t, link, user, cookie)
  await until(() => client.getSnapshot().status !== 'connecting')
  t.hasStrict(client.getSnapshot(), { status: 'open' }, `${user} is accepted`)
  const rooms = await Promise.all([
    joinRoom(client, LOBBY, 'watch'),
    joinRoom(client, undefined, 'notifications'),
    joinRoom(client, LOBBY, 'enter')
  ])
  const [lobby, inbox] = rooms
  return { user, cookie, link, client, api: apiOf(client), closeCodes, rooms, lobby, inbox }
}

/** Connects as a page of the checklist's origin. */
async function connectAs (t: Test, link: Proxy, user: string, cookie: string) {
  const { checkOrigin: [origin] } = await readChecklist()
  const closeCodes: number[] = []
  const client = openClient(t, `ws://127.0.0.1:${link.port}/ws`, {
    auth: { user },
    WebSocket: class extends WebSocket {
      constructor (url: string, protocols: string[]) {
        super(url, protocols, { origin, headers: { cookie } })
        this.on('close', (code) => closeCodes.push(code))
      }
    }
  })
  return { client, closeCodes }
}
