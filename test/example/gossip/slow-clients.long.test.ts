import t from 'tap'
import { connect, type Client } from '../../helpers/client.ts'
import { until } from '../../helpers/until.ts'
import { joinAs, makeGame, startGossip } from './server.ts'

/** Their player lists take 12 MiB, which is more than the operating system buffers. */
const ONLINE = 60
const PLAYERS = Array.from({ length: 800 }, (_, index) => String(index).padEnd(256, 'x'))
const TALK = { event: 'channels/send', ref: 'r', payload: { channel: 'gossip', message: 'hello' } }

void t.test('a slow page and a slow game get all players, and a later message', async (t) => {
  const games = Array.from({ length: ONLINE + 2 }, (_, index) => makeGame(`G${index}`))
  const server = await startGossip(t, { games, heartbeatMs: 3_600_000 })
  for (const game of games.slice(0, ONLINE)) {
    await joinAs(t, server.url, game, { players: PLAYERS })
  }
  const flags = { supports: ['channels', 'players'], channels: ['gossip'] }
  const talker = await joinAs(t, server.url, games[ONLINE]!, flags)
  const game = await joinAs(t, server.url, games[ONLINE + 1]!, flags)
  const page = await connect(t, server.ws('/ws/gossip'))
  page.socket.pause()
  game.socket.pause()
  const countReceived = (): number => server.app.websock.stats().routes['/socket'].messagesReceived
  const receivedBefore = countReceived()
  game.send({ event: 'players/status', ref: 'r' })
  await until(() => countReceived() > receivedBefore)
  await talker.askJson(TALK)

  page.socket.resume()
  game.socket.resume()
  const [online] = await readBefore(page, 'talk')
  t.equal(online.games.length, ONLINE + 2)
  t.equal((await readBefore(game, 'channels/broadcast')).length, ONLINE + 1)
})

/** Returns the messages that precede the first one with this event. */
async function readBefore (client: Client, event: string): Promise<any[]> {
  const messages = []
  for (;;) {
    const message: any = await client.nextJson(20_000)
    if (message.event === event) return messages
    messages.push(message)
  }
}
