import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { runInNewContext } from 'node:vm'
import jwt from '@fastify/jwt'
import { buildSync } from 'esbuild'
import type { FastifyPluginAsync, RouteOptions } from 'fastify'
import t from 'tap'
import { WebSocket } from 'ws'
import type { MemoryNetwork } from '../../src/testing/engines/index.ts'
import type { Engine, WebsockOptions } from '../../src/index.ts'
import { openPage, skipWithout } from '../helpers/browser.ts'
import { connect } from '../helpers/client.ts'
import { startProxy } from '../helpers/proxy.ts'
import { buildApp, listen, type Teardown, type TestServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'
import { readPage, ROOT } from '../docs/pages.ts'

interface Options { secret: string, isUser: (name: string, password: string) => Promise<boolean> }

const SECRET = 'a secret of more than 32 characters'

void t.test('auth: a client without a token must log in; others end at the expiry', async (t) => {
  const url = (await start(t, 'auth')).url('/ws/me')
  const withToken = await createSigner(t)
  const now = Math.floor(Date.now() / 1000)
  for (const options of [
    {}, { headers: { cookie: 'token=x' } }, withToken({ sub: 'ann', exp: now - 1 }),
    withToken({ sub: 'ann' })
  ]) t.strictSame(await (await connect(t, url, options)).closed, { code: 4401, reason: 'log in' })

  const bob = await connect(t, url, withToken({ sub: 'bob', exp: now + 60 * 86_400 }))
  const ann = await beforeExpiry(async (exp) => {
    const client = await connect(t, url, withToken({ sub: 'ann', exp }))
    t.strictSame(await client.askJson({ event: 'whoami' }), { event: 'you', user: 'ann' })
    return client
  })
  t.strictSame(await ann.closed, { code: 4403, reason: 'the session has expired' })
  bob.send({ event: 'whoami' })
  // Its expiry is beyond the longest timer.
  t.strictSame(await bob.nextJson(), { event: 'you', user: 'bob' })
})

void t.test('auth: the cookie of the log-in opens the connection', async (t) => {
  const { http, url } = await start(t, 'auth')
  const logIn = (password: string): Promise<Response> => fetch(http('/login'), {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ name: 'ann', password })
  })
  t.equal((await logIn('wrong')).status, 401)
  const set = (await logIn('right')).headers.get('set-cookie') ?? ''
  t.match(set, /^token=[^;]+;.*HttpOnly/)
  const [cookie = ''] = set.split(';')
  const ann = await connect(t, url('/ws/me'), { headers: { cookie } })
  t.strictSame(await ann.askJson({ event: 'whoami' }), { event: 'you', user: 'ann' })
})

void t.test('auth: of a flood of messages, none is handled after the expiry', async (t) => {
  const handled: number[] = []
  const { url } = await start(t, 'auth', { slowedBy: handled })
  const withToken = await createSigner(t)
  const late = await beforeExpiry(async (exp) => {
    handled.length = 0
    const ann = await connect(t, url('/ws/me'), withToken({ sub: 'ann', exp }))
    for (let n = 0; n < 1000; n++) ann.send({ event: 'whoami' })
    t.strictSame(await ann.closed, { code: 4403, reason: 'the session has expired' })
    if (handled.length <= 10) throw new Error(`only ${handled.length} messages were handled`)
    return handled.filter((at) => at >= exp * 1000)
  })
  // One: the clock may reach the expiry right before the handler.
  t.ok(late.length <= 1, `${late.length} messages were handled after the expiry`)
})

/** Runs with the time, in seconds, at which a token expires. Tries again if it was too slow. */
async function beforeExpiry<T> (run: (exp: number) => Promise<T>): Promise<T> {
  for (let tries = 1; ; tries++) {
    const exp = Math.floor(Date.now() / 1000) + 1 + tries
    try {
      return await run(exp)
    } catch (error) {
      if (Date.now() < exp * 1000 || tries === 5) throw error
    }
  }
}

void t.test('away: a client that comes back gets what it has missed', async (t) => {
  const { url } = await start(t, 'away')
  const ann = await connect(t, url('/ws/rooms/a'))
  const bob = await connect(t, url('/ws/rooms/a?since='))
  const { position } = await bob.nextJson<{ position: string }>()
  bob.close()
  for (const text of ['one', 'two']) ann.send({ event: 'say', text })
  for (const [since, recovered] of [[position, true], ['', false]] as const) {
    const again = await connect(t, url(`/ws/rooms/a?since=${since}`))
    t.match(await again.nextJson(), { event: 'joined', recovered })
    t.match(await again.nextJson(), { event: 'said', text: 'one' })
    t.match(await again.nextJson(), { event: 'said', text: 'two' })
  }
})

void t.test('away: so does the component of docs/guides/react.md, in StrictMode', {
  skip: skipWithout('chromium')
}, async (t) => {
  const server = await start(t, 'away')
  const proxy = await startProxy(t, server.port)
  const [, recipe = ''] = /```tsx\n([^]*?)```/.exec(readPage('docs/guides/react.md')) ?? []
  const build = (platform: 'browser' | 'node', last: string): string => buildSync({
    stdin: {
      contents: `${recipe}
        import { StrictMode } from 'react'
        import { hydrateRoot } from 'react-dom/client'
        import { renderToString } from 'react-dom/server'
        const url = 'ws://127.0.0.1:${proxy.port}/ws/rooms/lobby?nick=bob'
        const app = <StrictMode><Chat url={url} /></StrictMode>
        ${last}`,
      loader: 'tsx',
      resolveDir: ROOT
    },
    bundle: true,
    write: false,
    jsx: 'automatic',
    format: 'iife',
    platform,
    ...(platform === 'node' && { packages: 'external' })
  }).outputFiles[0]?.text ?? ''
  const html = runInNewContext(build('node', 'globalThis.html = renderToString(app)') + ';html', {
    require
  }) as string
  const { page, problems } = await openPage(t, `http://127.0.0.1:${proxy.port}/`)
  problems.length = 0
  await page.setContent(`<main>${html}</main>`)
  await page.addScriptTag({
    content: build('browser', "hydrateRoot(document.querySelector('main'), app)")
  })
  const ann = await connect(t, server.url('/ws/rooms/lobby?nick=ann'))
  ann.send({ event: 'say', text: 'one' })
  await page.waitForSelector('p >> text="ann: one"')
  proxy.disconnect()
  ann.send({ event: 'say', text: 'two' })
  await page.fill('input', 'three')
  await page.press('input', 'Enter')
  proxy.reconnect()
  await page.waitForSelector('p >> text="bob: three"')
  await page.waitForSelector('input[value=""]')
  t.strictSame(await page.locator('p').allTextContents(), ['ann: one', 'ann: two', 'bob: three'])
  t.strictSame(problems.filter((problem) => !/^(Failed to load|WebSocket)/.test(problem)), [])
})

void t.test('away: the program for other clients misses nothing and loses nothing', async (t) => {
  const server = await start(t, 'away')
  const proxy = await startProxy(t, server.port)
  const guide = readPage('docs/reference/wire-protocol.md')
  const [, program = ''] = /```js\n([^]*?)```/.exec(guide) ?? []
  t.ok(program.split('\n').length <= 31)
  const printed: string[] = []
  let isOver = false
  t.teardown(() => { isOver = true })
  const soon = (open: () => void): void => { if (!isOver) setTimeout(open, 1) }
  class Socket extends WebSocket {
    constructor (url: string) {
      super(url.replace('wss://example.com', `ws://127.0.0.1:${proxy.port}`))
      this.on('error', () => {})
      t.teardown(() => this.terminate())
    }
  }
  const say = runInNewContext(`${program}say`, {
    WebSocket: Socket,
    crypto,
    console: { log: (line: string) => printed.push(line) },
    setTimeout: soon
  }) as (text: string) => void
  const ann = await connect(t, server.url('/ws/rooms/lobby?nick=ann'))
  say('one')
  await until(() => printed.length === 1, 'one')
  proxy.isMute = true
  say('two')
  while (!String(await ann.next()).includes('two'));
  proxy.isMute = false
  proxy.disconnect()
  ann.send({ event: 'say', text: 'three' })
  while (!String(await ann.next()).includes('three'));
  say('four')
  proxy.reconnect()
  await until(() => printed.length === 4, 'all')
  t.strictSame(printed, ['lamp: one', 'lamp: two', 'ann: three', 'lamp: four'])
})

void t.test('kick: an HTTP request ends the connection with that id', async (t) => {
  const server = await start(t, 'kick')
  const ann = await connect(t, server.url('/ws/id'))
  const bob = await connect(t, server.url('/ws/id'))
  const kickId = async (id: string) =>
    (await fetch(server.http(`/kick/${id}`), { method: 'POST' })).json()
  const { id } = await ann.nextJson<{ id: string }>()
  t.strictSame(await kickId(id), { kicked: true })
  t.strictSame(await ann.closed, { code: 4001, reason: 'kicked' })
  t.strictSame(await kickId(id), { kicked: false })
  t.strictSame(await kickId('nobody'), { kicked: false })
  const other = await bob.nextJson<{ id: string }>()
  t.strictSame(await kickId(other.id), { kicked: true }, 'the other connection was still open')
})

void t.test('end a room: it ends on both nodes, also for a client that floods', async (t) => {
  const network = createNetwork()
  const handled: number[] = []
  const one = await start(t, 'end-room', { engine: network.createEngine(), slowedBy: handled })
  const two = await start(t, 'end-room', { engine: network.createEngine() })
  const flooding = await connect(t, one.url('/ws/rooms/a'))
  const near = await connect(t, one.url('/ws/rooms/a'))
  const far = await connect(t, two.url('/ws/rooms/a'))
  const other = await connect(t, one.url('/ws/rooms/b'))
  await until(() => one.app.websock.presence('room a').length === 3, 'present on both nodes')
  for (let n = 0; n < 1000; n++) flooding.send({ event: 'work' })
  await flooding.nextJson()
  const { status } = await fetch(one.http('/rooms/a'), { method: 'DELETE' })
  t.equal(status, 200)
  const ended = { code: 4000, reason: 'the room has ended' }
  t.strictSame(await flooding.closed, ended)
  t.ok(handled.length < 900, `${handled.length} of 1 000 messages were handled`)
  t.strictSame(JSON.parse(String(flooding.received.at(-1))), { event: 'ended' })
  for (const client of [near, far]) {
    t.strictSame(await client.nextJson(), { event: 'ended' })
    t.strictSame(await client.closed, ended)
  }
  t.strictSame(await other.askJson({ event: 'work' }), { event: 'done' }, 'the other room stays open')
})

void t.test('end a room: also for connections whose presence has not arrived yet', async (t) => {
  const network = createNetwork()
  const one = await start(t, 'end-room', { engine: network.createEngine() })
  const two = await start(t, 'end-room', { engine: network.createEngine() })
  await until(() => one.app.websock.ready() && two.app.websock.ready(), 'ready')
  Object.assign(one.app.websock, { presence: () => [] })
  const far = await connect(t, two.url('/ws/rooms/a'))
  t.equal(await two.app.websock.subscriptionReady('room a'), true)
  await fetch(one.http('/rooms/a'), { method: 'DELETE' })
  t.strictSame(await far.nextJson(), { event: 'ended' })
  t.strictSame(await far.closed, { code: 4000, reason: 'the room has ended' })
})

void t.test('a large room: many joins are reported in few messages, on two nodes', async (t) => {
  const network = createNetwork()
  const nodes = [
    await start(t, 'large-room', { engine: network.createEngine() }),
    await start(t, 'large-room', { engine: network.createEngine() })
  ]
  await until(() => nodes.every(({ app }) => app.websock.ready()), 'ready')
  const clients = await Promise.all(Array.from({ length: 60 }, (_, n) =>
    connect(t, nodes[n % 2]?.url(`/ws/large-rooms/a?nick=n${n}`) ?? '')))
  for (const client of clients) {
    let here: { count: number, nicks: string[] }
    do here = await client.nextJson()
    while (here.count < 60)
    t.equal(here.nicks.length, 50)
    t.ok(client.received.length < 10, `${client.received.length} messages for 60 changes`)
  }
  const [first, ...others] = clients
  for (const client of others) client.close()
  let left: { count: number, nicks: string[] } | undefined
  do left = await first?.nextJson()
  while (left?.count !== 1)
  t.strictSame(left.nicks, ['n0'])
})

void t.test('push from HTTP: a notice reaches each connection of the user', async (t) => {
  const server = await start(t, 'push-from-http')
  const connectAs = (id: string) => connect(t, server.url(`/ws/notices?id=${id}`))
  const [phone, laptop] = [await connectAs('ann'), await connectAs('ann')]
  const bob = await connectAs('bob')
  const notify = async (id: string, notice: object) => (await fetch(server.http(`/notices/${id}`), {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(notice)
  })).status
  t.equal(await notify('ann', { text: 'hello' }), 202)
  const hello = { event: 'notice', text: 'hello' }
  t.strictSame([await phone.nextJson(), await laptop.nextJson()], [hello, hello])
  t.equal(await notify('ann', {}), 400)
  t.equal(await notify('bob', { text: 'hi' }), 202)
  t.strictSame(await bob.nextJson(), { event: 'notice', text: 'hi' }, 'bob gets no notice for ann')
})

/** Serves a compiled recipe: types of the built package do not mix with those of src/. */
async function start (
  t: Teardown, name: string, { engine, slowedBy }: { engine?: Engine, slowedBy?: number[] } = {}
): Promise<Omit<TestServer, 'logs'>> {
  const { app } = buildApp(t)
  if (slowedBy !== undefined) app.addHook('onRoute', (route) => slowDown(route, slowedBy))
  const websock = require('fastify-websock') as FastifyPluginAsync<WebsockOptions>
  await app.register(websock, engine === undefined ? {} : { engine })
  const file = join(__dirname, '../../example/dist/recipes', `${name}.js`)
  const [recipe] = Object.values(require(file) as Record<string, FastifyPluginAsync<Options>>)
  if (recipe === undefined) throw new Error(`${file} exports no plugin`)
  await app.register(recipe, { secret: SECRET, isUser: async (_name, word) => word === 'right' })
  return listen(app)
}

/** Makes `handleIn` of a recipe take 5 ms. */
function slowDown ({ websocketHandler }: RouteOptions, calledAt: number[]): void {
  const handleIn = websocketHandler?.handleIn
  if (!websocketHandler || !handleIn) return
  const slow: typeof handleIn = async (message, state, ws) => {
    calledAt.push(Date.now())
    await delay(5)
    return handleIn.call(websocketHandler, message, state, ws)
  }
  Object.assign(websocketHandler, { handleIn: slow })
}

function createNetwork (): MemoryNetwork {
  const engines = require('fastify-websock/testing/engines') as {
    MemoryNetwork: typeof MemoryNetwork
  }
  return new engines.MemoryNetwork()
}

async function createSigner (t: Teardown) {
  const { app } = buildApp(t)
  await app.register(jwt, { secret: SECRET })
  await app.ready()
  return (claims: object) => ({ headers: { cookie: `token=${app.jwt.sign(claims)}` } })
}

void t.test('zod: messages are validated and transformed', async (t) => {
  const client = await connect(t, (await start(t, 'zod')).url('/ws/zod'))
  t.strictSame(await client.askJson({ event: 'say', text: ' hello ' }), { event: 'said', text: 'hello' })
  client.send({ event: 'say', text: ' ' })
  t.equal((await client.closed).code, 1008)
})
