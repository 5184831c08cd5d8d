import t, { type Test } from 'tap'
import { createApi, joinRoom, readStream } from '../../src/client/index.ts'
import { startNats } from '../helpers/brokers.ts'
import { openPage, skipWithout } from '../helpers/browser.ts'
import { openClient } from '../helpers/client/open-client.ts'
import { startExample } from '../helpers/example.ts'
import { createNetwork, startPlugin } from '../helpers/example/plugins.ts'
import type { TestServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const LOBBY = { room: 'lobby' }
const WITH_HISTORY = { options: { hasHistory: true } }

function openApi (t: Test, server: TestServer, query = ''): any {
  return createApi(openClient(t, server.url(`/ws/rooms${query}`)))
}

/** Joins the lobby, and returns the result and an array that collects the messages. */
function joinLobby (procedure: any): Promise<{ result: unknown, messages: any[] }> {
  const messages: any[] = []
  return new Promise((resolve, reject) => {
    joinRoom(procedure, LOBBY, {
      onJoin: ({ result }) => resolve({ result, messages }),
      onMessage: (message) => { messages.push(message) },
      onError: reject
    })
  })
}

void t.test('a visitor without a name can use a join, a query and a stream', async (t) => {
  const api = openApi(t, await startPlugin(t, 'chat/rooms', WITH_HISTORY))

  t.strictSame((await joinLobby(api.enter)).result, ['guest'])
  t.strictSame(await api.members(LOBBY), ['guest'])
  const numbers: unknown[] = []
  for await (const number of readStream(api.countdown, { from: 1 })) numbers.push(number)
  t.strictSame(numbers, [1, 0])
})

void t.test('sends presence as changes, and ignores the second tab of a user', async (t) => {
  const server = await startPlugin(t, 'chat/rooms', WITH_HISTORY)
  const { messages } = await joinLobby(openApi(t, server, '?nick=ann').enter)
  const tabs = [1, 2].map(() => openClient(t, server.url('/ws/rooms?nick=bob')))
  for (const tab of tabs) await joinLobby((createApi(tab) as any).enter)
  for (const tab of tabs) tab.close()

  await until(() => messages.some(({ left }) => left.includes('bob')))
  t.strictSame(messages.flatMap(({ joined }) => joined), ['ann', 'bob'])
  t.strictSame(messages.flatMap(({ left }) => left), ['bob'])
})

void t.test('stores a retried message once, and replays it to a later visitor', async (t) => {
  const api = openApi(t, await startPlugin(t, 'chat/rooms', WITH_HISTORY))
  for (const text of ['one', 'one', 'two']) await api.say({ ...LOBBY, text }, { ref: text })

  const { messages } = await joinLobby(api.watch)
  await until(() => messages.at(-1)?.text === 'two')
  t.strictSame(messages.map(({ text }) => text), ['one', 'two'])
})

void t.test('without history, delivers live messages and fails during an outage', async (t) => {
  const network = createNetwork(false)
  const startNode = () => startPlugin(t, 'chat/rooms', {
    options: { hasHistory: false },
    websock: { engine: network.createEngine() }
  })
  const ann = openApi(t, await startNode(), '?nick=ann')
  const { messages } = await joinLobby(openApi(t, await startNode(), '?nick=bob').watch)

  await ann.say({ ...LOBBY, text: 'one' })
  await until(() => messages.length > 0)
  t.match(messages, [{ from: 'ann', text: 'one' }])

  network.goDown()
  await t.rejects(ann.say({ ...LOBBY, text: 'two' }), { code: 'SERVICE_UNAVAILABLE' })
  network.goUp()
})

void t.test('the example server chooses the mutation that works on NATS', {
  skip: skipWithout('nats-server')
}, async (t) => {
  const nats = await startNats(t)
  const server = await startExample(t, 0, { NATS_URL: `nats://127.0.0.1:${nats.port}` })
  const api: any = createApi(openClient(t, server.ws('/ws/rooms')))
  const { messages } = await joinLobby(api.watch)

  await api.say({ ...LOBBY, text: 'one' })
  await until(() => messages.length > 0)
  t.match(messages, [{ from: 'guest', text: 'one' }])
})

void t.test('the console lists the route first, and its prefilled calls work', {
  skip: skipWithout('chromium')
}, async (t) => {
  const { page, problems } = await openPage(t, (await startExample(t)).http('/docs'))
  await page.click('.card')
  t.match(await page.textContent('.url'), '/ws/rooms')
  await page.click('form .primary')
  await page.waitForSelector('.state[data-state=connected]')

  for (const [procedure, expected] of [
    ['members', 'members result'],
    ['watch', 'watch result'],
    ['say', 'watch message'],
    ['countdown', 'countdown message']
  ]) {
    await page.selectOption('.composer select', `receive.${procedure}`)
    await page.click('.composer .primary')
    await page.waitForSelector(`.log strong:text-is("${expected}")`)
  }
  t.strictSame(problems, [])
})
