import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { findFreePort, startRedis } from '../helpers/brokers.ts'
import { openPage, skipWithout } from '../helpers/browser.ts'
import { connect } from '../helpers/client.ts'
import { apiOf, joinRoom, openClient } from '../helpers/client/open-client.ts'
import { startExample, startProgram } from '../helpers/example.ts'
import { openUnusedSocket } from '../helpers/tcp.ts'
import { until } from '../helpers/until.ts'

const withRedis = { skip: skipWithout('redis-server'), timeout: 120_000 }

/** Starts a server to restart, and a second one on which a reader stays in the lobby. */
async function startServers (t: Test) {
  const redis = await startRedis(t)
  const variables = { REDIS_URL: `redis://127.0.0.1:${redis.port}` }
  const port = await findFreePort()
  const start = () => startExample(t, port, variables)
  const [server, other] = await Promise.all([start(), startExample(t, 0, variables)])
  const reader = openClient(t, other.ws('/ws/rooms?nick=bob'))
  const lobby = await joinRoom(reader, { room: 'lobby' })

  /** Returns the texts that were sent to the lobby so far. */
  async function readLobby (): Promise<string[]> {
    await apiOf(reader).say({ room: 'lobby', text: 'end' })
    await until(() => lobby.messages.at(-1)?.text === 'end')
    return lobby.messages.slice(0, -1).map(({ text }) => text)
  }
  return { server, start, readLobby }
}

void t.test('a restart fails no call of the chat, even without retries', {
  ...withRedis
}, async (t) => {
  const { server, start, readLobby } = await startServers(t)
  const api = apiOf(openClient(t, server.ws('/ws/rooms?nick=ann')))
  const sent: string[] = []
  const failures: string[] = []
  const finished = new AbortController()

  async function keepSending (): Promise<void> {
    while (!finished.signal.aborted) {
      const text = String(sent.length)
      sent.push(text)
      await api.say({ room: 'lobby', text }, { timeoutMs: 60_000 })
        .catch((error: Error) => failures.push(`${text}: ${error.message}`))
    }
  }

  // Several calls are in flight at any time, so the shutdown finds some in the mailbox.
  const senders = Array.from({ length: 10 }, keepSending)
  await until(() => sent.length > 20)
  t.equal(await server.stop(), 0)
  await start()
  finished.abort()
  await Promise.all(senders)

  t.strictSame(failures, [])
  t.strictSame(await readLobby(), sent)
})

void t.test('a shutdown handles the chat messages of a plain client', {
  ...withRedis
}, async (t) => {
  const { server, readLobby } = await startServers(t)
  const ann = await connect(t, server.ws('/ws/chat/lobby?nick=ann'))
  t.match(await ann.nextJson(), { event: 'here' })
  const sent = Array.from({ length: 100 }, (_, index) => String(index))
  for (const text of sent) {
    ann.send({ event: 'say', text })
  }

  t.equal(await server.stop(), 0)
  t.equal((await ann.closed).code, 1012)
  t.strictSame(await readLobby(), sent)
})

void t.test('the chat page gets a final receipt at a shutdown', {
  skip: skipWithout('chromium'), timeout: 120_000
}, async (t) => {
  const server = await startExample(t)
  const { page } = await openPage(t, 'about:blank')
  const opening = page.waitForEvent('websocket')
  await page.goto(server.http('/chat?nick=ann'))
  const socket = await opening
  await page.waitForSelector('#here:text("ann")')

  const final = socket.waitForEvent('framereceived', ({ payload }) => payload.includes('"begun"'))
  t.equal(await server.stop(), 0)
  t.match((await final).payload, /^websock-handover=\d+r\{"done":(\d+),"begun":\1\}$/)
})

void t.test('a demo game of Gossip resends a message that a shutdown hands back', {
  skip: skipWithout('chromium'), timeout: 120_000
}, async (t) => {
  const server = await startExample(t)
  const { page } = await openPage(t, 'about:blank')
  let isHandedBack = false
  // Stands in for a shutdown that begins just before the message arrives.
  await page.routeWebSocket(/\/socket\?/, (client) => {
    const upstream = client.connectToServer()
    let done = 0
    let token: string | undefined
    upstream.onMessage((message) => {
      token ??= String(message).replace(/\{.*/, '')
      client.send(message)
    })
    client.onMessage(async (message) => {
      if (isHandedBack || !message.includes('channels/send')) {
        done++
        return upstream.send(message)
      }
      isHandedBack = true
      client.send(token + JSON.stringify({ done, begun: done }))
      await client.close({ code: 1012 })
    })
  })
  await page.goto(server.http('/gossip'))
  await page.waitForSelector('#state[data-state=open]')
  await page.fill('#player', 'Al')
  await page.fill('#text', 'still here')
  await page.press('#text', 'Enter')

  await page.waitForSelector('#talk .message')
  t.strictSame(await page.locator('#talk .text').allInnerTexts(), ['still here'])
  t.equal(isHandedBack, true)
})

void t.test('the chat history survives a restart of the example server', async (t) => {
  const port = await findFreePort()
  t.teardown(() => {
    rmSync(`/tmp/websock-${process.getuid?.()}/example-${port}`, { recursive: true, force: true })
  })
  const path = (nick: string): string => `/ws/chat/lobby?nick=${nick}&since=`
  const said: string[] = []
  for (const [nick, WORKERS] of Object.entries({ ann: '1', bob: '2', cid: '1' })) {
    const server = await startExample(t, port, { WORKERS })
    const client = await connect(t, server.ws(path(nick)))
    client.send({ event: 'say', text: 'hello', ref: '1' })
    const received: unknown[] = []
    for (let message; message?.from !== nick;) {
      message = await client.nextJson<{ event: string, from?: string }>()
      if (message.event === 'said') received.push(message.from)
    }
    said.push(nick)
    if (nick === 'ann') await t.rejects(startExample(t, port), /ended with 1 before it listened/)
    t.strictSame(received, said)
    t.equal(await server.stop(), 0)
  }
})

const EXAMPLE = join(import.meta.dirname, '../../example')

const programs = {
  'the example server': (t: Test) => startExample(t),
  'a node of two-nodes': (t: Test) => startProgram(t, ['node', 'two-nodes.ts', '0'], EXAMPLE)
}

for (const [name, start] of Object.entries(programs)) {
  void t.test(`${name} closes its clients and an unused socket, and exits`, {
    timeout: 120_000
  }, async (t) => {
    const server = await start(t)
    const unused = await openUnusedSocket(t, server.port)
    // The server accepts sockets in order, so it has both after this upgrade.
    const client = await connect(t, server.ws('/ws/rooms?nick=ann'))

    const exit = server.stop()
    t.equal((await client.closed).code, 1012)
    t.equal(await text(unused), '')
    t.equal(await exit, 0)
  })
}
