import t from 'tap'
import { sendJson } from '../../helpers/client.ts'
import { joinRoom, openClient, type Room } from '../../helpers/client/open-client.ts'
import { createNetwork, startPlugin, type PluginSetup } from '../../helpers/example/plugins.ts'
import { startProxy } from '../../helpers/proxy.ts'
import type { Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

async function start (t: Teardown, setup?: PluginSetup) {
  const server = await startPlugin(t, 'recipes/push-from-http', setup)
  const proxy = await startProxy(t, server.port)
  return {
    proxy,
    listenAs (user: string): Promise<Room> {
      const client = openClient(t, `ws://127.0.0.1:${proxy.port}/ws/notices?user=${user}`)
      return joinRoom(client, undefined, 'notices')
    },
    async notify (user: string, text: string): Promise<number> {
      return (await sendJson(server.http(`/notices/${user}`), 'POST', { id: text, text })).status
    }
  }
}

async function textsAfter (room: Room, last: string): Promise<string[]> {
  await until(() => room.messages.at(-1)?.text === last, last)
  return room.messages.map(({ text }) => text)
}

void t.test('a notice reaches every connection of its user, and no other user', async (t) => {
  const { listenAs, notify } = await start(t)
  const [phone, laptop, bob] = [await listenAs('ann'), await listenAs('ann'), await listenAs('bob')]
  t.equal(await notify('ann', 'hello'), 204)
  await notify('bob', 'hi')
  t.strictSame(await textsAfter(phone, 'hello'), ['hello'])
  t.strictSame(await textsAfter(laptop, 'hello'), ['hello'])
  t.strictSame(await textsAfter(bob, 'hi'), ['hi'])
})

void t.test('a user who was offline gets the notice after reconnecting', async (t) => {
  const { proxy, listenAs, notify } = await start(t)
  const ann = await listenAs('ann')
  proxy.disconnect()
  await notify('ann', 'missed')
  proxy.reconnect()
  t.strictSame(await textsAfter(ann, 'missed'), ['missed'])
})

void t.test('an invalid notice gets a 400', async (t) => {
  const { notify } = await start(t)
  t.equal(await notify('ann', ''), 400)
})

void t.test('responds with 503 during a broker outage, and deduplicates the retry', async (t) => {
  const network = createNetwork()
  const { listenAs, notify } = await start(t, { websock: { engine: network.createEngine() } })
  const ann = await listenAs('ann')
  network.goDown()
  t.equal(await notify('ann', 'one'), 503)
  network.goUp()
  await until(async () => await notify('ann', 'one') === 204)
  await notify('ann', 'two')
  t.strictSame(await textsAfter(ann, 'two'), ['one', 'two'])
})
