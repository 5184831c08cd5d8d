import t from 'tap'
import { connect } from '../../helpers/client.ts'
import {
  apiOf, joinRoom, openClient, type AnyClient, type Room
} from '../../helpers/client/open-client.ts'
import { createNetwork, startPlugin, type PluginSetup } from '../../helpers/example/plugins.ts'
import { startProxy } from '../../helpers/proxy.ts'
import type { Teardown } from '../../helpers/server.ts'
import { errorOf, until } from '../../helpers/until.ts'

const LOBBY = { room: 'lobby' }

const start = (t: Teardown, setup?: PluginSetup) => startPlugin(t, 'recipes/message-history', setup)
const urlOf = ({ port }: { port: number }, nick: string) =>
  `ws://127.0.0.1:${port}/ws/rooms?nick=${nick}`
const say = (client: AnyClient, text: string, options: object = {}): Promise<unknown> =>
  apiOf(client).say({ room: 'lobby', text }, { retry: true, ...options })

/** Waits for a message, and returns everything that the room shows then. */
async function shownAfter (room: Room, last: string): Promise<string[]> {
  const shown = () => room.messages.map(({ nick, text }) => `${nick}: ${text}`)
  await until(() => shown().includes(last), last)
  return shown()
}

void t.test('replays missed messages and sends queued ones after a reconnect', async (t) => {
  const server = await start(t)
  const proxy = await startProxy(t, server.port)
  const ann = openClient(t, urlOf(proxy, 'ann'))
  const room = await joinRoom(ann, LOBBY)
  await say(ann, 'one')

  proxy.disconnect()
  const sending = say(ann, 'three')
  await say(openClient(t, urlOf(server, 'bob')), 'two')
  proxy.reconnect()
  await sending

  t.strictSame(await shownAfter(room, 'ann: three'), ['ann: one', 'bob: two', 'ann: three'])
  t.equal(room.joins.at(-1)?.recovered, true)
})

void t.test('stores a message once when its reply was lost', async (t) => {
  const server = await start(t)
  const proxy = await startProxy(t, server.port)
  const room = await joinRoom(openClient(t, urlOf(server, 'bob')), LOBBY)
  const ann = openClient(t, urlOf(proxy, 'ann'))
  await say(ann, 'one')

  proxy.isMute = true
  const sending = say(ann, 'two')
  await shownAfter(room, 'ann: two')
  proxy.isMute = false
  proxy.cut()
  await sending
  await say(ann, 'three')

  t.strictSame(await shownAfter(room, 'ann: three'), ['ann: one', 'ann: two', 'ann: three'])
})

for (const hasHistory of [true, false]) {
  const title = hasHistory
    ? 'recovers after a restart when the broker has the history'
    : 'resets the room after a restart when the history was in memory'

  void t.test(title, async (t) => {
    const network = createNetwork()
    const deploy = () => start(t, hasHistory ? { websock: { engine: network.createEngine() } } : {})
    const before = await deploy()
    const proxy = await startProxy(t, before.port)
    const ann = openClient(t, urlOf(proxy, 'ann'))
    const room = await joinRoom(ann, LOBBY)
    await say(ann, 'one')
    await shownAfter(room, 'ann: one')

    proxy.targetPort = (await deploy()).port
    await before.app.close()
    await say(ann, 'two')

    const expected = hasHistory ? ['ann: one', 'ann: two'] : ['ann: two']
    t.strictSame(await shownAfter(room, 'ann: two'), expected)
  })
}

for (const [ref, echoed] of [[73518264, 73518264], [null, null], ['', null]] as const) {
  void t.test(`accepts messages whose ref is ${JSON.stringify(ref)}`, async (t) => {
    const server = await start(t)
    const room = await joinRoom(openClient(t, urlOf(server, 'bob')), LOBBY)
    const lamp = await connect(t, urlOf(server, 'lamp'))

    const send = (text: string, ref: unknown) =>
      lamp.askJson({ $call: 'say', input: { room: 'lobby', text }, ref })
    t.strictSame(await send('on', ref), { $reply: echoed })
    await send('off', typeof ref === 'number' ? ref + 1 : ref)

    t.strictSame(await shownAfter(room, 'lamp: off'), ['lamp: on', 'lamp: off'])
  })
}

void t.test('keeps the messages of two users who use the same refs apart', async (t) => {
  const server = await start(t)
  const bob = openClient(t, urlOf(server, 'bob'))
  const room = await joinRoom(bob, LOBBY)
  const refs = ['1', '2', '3']
  for (const ref of refs) await say(bob, ref, { ref })

  // Bob's messages are replayed while Ann's requests with the same refs are pending.
  const ann = openClient(t, urlOf(server, 'ann'))
  const joining = joinRoom(ann, LOBBY)
  const results = await Promise.all(refs.map((ref) => say(ann, ref, { ref })))
  await joining

  t.strictSame(results, [undefined, undefined, undefined])
  t.strictSame(
    await shownAfter(room, 'ann: 3'), ['bob: 1', 'bob: 2', 'bob: 3', 'ann: 1', 'ann: 2', 'ann: 3']
  )
})

void t.test('rejects a message that is too long, and delivers the next one', async (t) => {
  const ann = openClient(t, urlOf(await start(t), 'ann'))
  const room = await joinRoom(ann, LOBBY)

  const tooLong = say(ann, 'x'.repeat(2001))
  const short = say(ann, 'short')
  t.match(await errorOf(tooLong), { statusCode: 400, message: /text/ })
  await short

  t.strictSame(await shownAfter(room, 'ann: short'), ['ann: short'])
  t.equal(room.joins.length, 1, 'the connection stayed open')
})

void t.test('shows no duplicates when a room is left and rejoined after a reconnect', async (t) => {
  const server = await start(t)
  const proxy = await startProxy(t, server.port)
  const ann = openClient(t, urlOf(proxy, 'ann'))
  const bob = openClient(t, urlOf(server, 'bob'))
  const first = await joinRoom(ann, LOBBY)
  await say(bob, '1')
  await shownAfter(first, 'bob: 1')
  proxy.cut()
  await say(bob, '2')
  await shownAfter(first, 'bob: 2')

  first.leave()
  const second = await joinRoom(ann, LOBBY)
  await say(bob, '3')

  t.strictSame(await shownAfter(second, 'bob: 3'), ['bob: 1', 'bob: 2', 'bob: 3'])
  t.equal(first.messages.length, 2)
})

void t.test('replies with 500 instead of acknowledging on an engine without history', async (t) => {
  const server = await start(t, { websock: { engine: createNetwork(false).createEngine() } })
  t.match(await errorOf(say(openClient(t, urlOf(server, 'ann')), 'hello')), { statusCode: 500 })
  t.ok(server.logs.some(({ err }) => err?.code === 'FST_WEBSOCK_NO_HISTORY'))
})
