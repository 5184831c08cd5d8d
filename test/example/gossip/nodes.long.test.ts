import t from 'tap'
import type { Engine } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { connect, connectAndSend, type Client } from '../../helpers/client.ts'
import type { Teardown } from '../../helpers/server.ts'
import { GossipNetwork, TWO_NODES } from './network.ts'
import {
  authentication, expectNoMessage, joinAs, makeGame, startGossip, watchGames, type Game,
  type GossipOptions, type GossipServer
} from './server.ts'

// Each test has its own servers, and waits most of the time.
t.jobs = 4

const FLAGS = { supports: ['channels', 'players', 'tells', 'games'] }
const ALL = { ...FLAGS, channels: ['gossip'] }
const HOURS = { onlineForMs: 3_600_000, heartbeatMs: 3_600_000 }
const ERROR = 'an error occurred, try again'
const SUCCESS = { status: 'success' }
const FRESH = /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/
/** Names of 256 characters: with quotes and commas a list of 243 KB. */
const LONG_LIST = Array.from({ length: 938 }, (_, i) => `${i}`.padEnd(256, '.'))

/** Two nodes whose broker is in this process. `change` is for the engine of the first one. */
async function startPair (
  t: Teardown, options: GossipOptions = {}, change = (engine: Engine) => engine
) {
  const broker = new MemoryNetwork()
  const engines = [change(broker.createEngine()), broker.createEngine()]
  const games = options.games ?? ['Ann', 'Bob', 'Cid', 'Dan'].map((name) => makeGame(name))
  const network = await GossipNetwork.start(
    t, engines.map((engine) => async () => engine), { ...HOURS, ...options, games }
  )
  const [here, there] = network.nodes as [GossipServer, GossipServer]
  const die = (): void => broker.goDown(engines[1])
  return { network, here, there, games: games as [Game, Game, Game, Game], die }
}

async function ask (client: Client, event: string, payload?: object): Promise<any> {
  client.send({ event, ref: 'ask', payload })
  for (;;) {
    const answer = await client.nextJson<any>()
    if (answer.ref === 'ask') return answer
  }
}

const tell = (client: Client, from: string, to: Game, player: string): Promise<any> =>
  ask(client, 'tells/send', {
    from_name: from,
    to_game: to.short_name,
    to_name: player,
    sent_at: '2018-08-27T12:00:00Z',
    message: 'psst'
  })

void t.test('a game that moves to another node has only its new flags', async (t) => {
  const { network, here, there, games: [ann, bob] } = await startPair(t)
  const client = await joinAs(t, here.url, ann, { ...ALL, players: ['Al'] })
  const before = await joinAs(t, here.url, bob, { ...ALL, players: ['Bo'] })
  await network.settle()
  t.match(await tell(client, 'Al', bob, 'Bo'), SUCCESS)
  before.close()
  await before.closed
  while (here.sockets > 1) await new Promise(setImmediate)
  await network.settle()
  t.match(await tell(client, 'Al', bob, 'Bo'), SUCCESS, 'it is online without a socket for 60 s')
  await joinAs(t, there.url, bob, { supports: ['channels'], channels: ['other'] })
  await network.settle()
  t.match(await tell(client, 'Al', bob, 'Bo'), { error: 'not supported' })
  t.match(await ask(client, 'games/status', { game: 'Bob' }), {
    payload: { supports: ['channels'], channels: ['other'], player_online_count: 1 }
  })
})

/** Makes an engine wait for `release` before it subscribes to the topics of channels. */
function holdBack () {
  let release = (): void => {}
  const released = new Promise<void>((resolve) => { release = resolve })
  const hold = (engine: Engine): Engine => {
    const subscribe = engine.subscribe.bind(engine)
    engine.subscribe = async (topic: string) => {
      if (topic.includes('gossip channel')) await released
      await subscribe(topic)
    }
    return engine
  }
  return { hold, release: () => release() }
}

void t.test('a subscription is confirmed when the broker has confirmed it', async (t) => {
  const { hold, release } = holdBack()
  const { network, here, there, games } = await startPair(t, {}, hold)
  const ann = await joinAs(t, here.url, games[0])
  const talker = await joinAs(t, there.url, games[1], { channels: ['one', 'two'] })
  const talk = (channel: string) =>
    ask(talker, 'channels/send', { channel, name: 'Bo', message: 'hello' })
  ann.send({ event: 'channels/subscribe', ref: 1, payload: { channel: 'one' } })
  ann.send({ event: 'channels/send', ref: 2, payload: {} })
  const cid = await connectAndSend(t, here.url, authentication(games[2], { channels: ['two'] }))
  t.match(await talk('one'), SUCCESS)
  await network.settle()
  t.strictSame([ann, cid].map(({ received }) => received.length), [2, 0], 'no response yet')
  t.match(await ask(talker, 'players/status', { game: 'Cid' }), { error: /missing support/ })
  release()
  t.match(await ann.nextJson(), { event: 'channels/subscribe', ref: 1, ...SUCCESS })
  t.match(await ann.nextJson(), { ref: 2 }, 'in the order of the requests')
  t.match(await cid.nextJson(), { event: 'authenticate', ...SUCCESS })
  t.match(await cid.nextJson(), { event: 'heartbeat' })
  for (const [client, channel] of [[ann, 'one'], [cid, 'two']] as const) {
    await talk(channel)
    t.match(await client.nextJson(), { event: 'channels/broadcast', payload: { channel } })
  }
})

for (const { name, skip, open } of TWO_NODES) {
  void t.test(`a message right after a confirmation arrives: ${name}`, { skip }, async (t) => {
    const games = [makeGame('Ann'), makeGame('Bob')] as const
    const network = await GossipNetwork.start(t, await open(t), { games, ...HOURS })
    const channels = [...'abcde'].flatMap((one) => [...'abcdef'].map((two) => `ch-${one}${two}`))
    const ann = await joinAs(t, network.nodes[0]!.url, games[0])
    const bob = await joinAs(t, network.nodes[1]!.url, games[1], { channels })
    for (const channel of channels) {
      network.pass(2000)
      t.match(await ask(ann, 'channels/subscribe', { channel }), SUCCESS)
      bob.send({ event: 'channels/send', payload: { channel, message: channel } })
      t.match(await ann.nextJson(), { payload: { message: channel } })
    }
  })
}

void t.test('a subscription that the broker does not confirm fails after 5 s', async (t) => {
  const { here, games } = await startPair(t, {}, holdBack().hold)
  const ann = await joinAs(t, here.url, games[0])
  ann.send({ event: 'channels/subscribe', ref: 1, payload: { channel: 'one' } })
  const startedAt = performance.now()
  const bob = await connectAndSend(t, here.url, authentication(games[1], { channels: ['two'] }))
  t.match(await ann.nextJson(), { status: 'failure', error: 'Could not subscribe to "one"' })
  t.ok(performance.now() - startedAt > 4_900)
  t.match(await bob.nextJson(), SUCCESS, 'a game starts without the broker')
  t.match(await bob.nextJson(), { event: 'heartbeat' })
  t.match(await ask(ann, 'channels/send', { channel: 'one' }), SUCCESS)
  await expectNoMessage(ann)
})

void t.test('35 player lists of 243 KB do not disconnect any game or page', async (t) => {
  const all = Array.from({ length: 37 }, (_, i) => makeGame(`G${i}`))
  const { network, here, there } = await startPair(t, { games: all })
  const clients: Client[] = []
  for (const game of all.slice(0, 35)) {
    clients.push(await joinAs(t, here.url, game, { ...ALL, players: LONG_LIST }))
  }
  await network.settle()
  for (const [node, game] of [[here, all[35]!], [there, all[36]!]] as const) {
    const asking = await joinAs(t, node.url, game, { ...ALL, players: ['Al'] })
    asking.send({ event: 'players/status', ref: 1 })
    for (let i = 0; i < 35; i++) {
      const { ref, payload } = await asking.nextJson<any>()
      t.strictSame([ref, payload.players.length], [1, LONG_LIST.length], payload.game)
    }
    t.match(await ask(asking, 'players/sign-in', { name: 'Bo' }), SUCCESS)
  }
  const page = await connect(t, here.ws('/ws/gossip'))
  page.socket.pause()
  const talk = { channel: 'gossip', name: 'Al', message: 'hi' }
  t.match(await ask(clients[0]!, 'channels/send', talk), SUCCESS)
  page.socket.resume()
  t.match(await page.nextJson(), { event: 'online', games: { length: 37 } }, 'all games come first')
  t.match(await page.nextJson(), { event: 'talk', name: 'Al', message: 'hi' })
  t.ok(clients.every(({ socket }) => socket.readyState === socket.OPEN))
})

void t.test('rejects a player list above the total limit, and keeps the other lists', async (t) => {
  const games = Array.from({ length: 90 }, (_, i) => makeGame(`G${i}`))
  const server = await startGossip(t, { games, ...HOURS })
  const clients: Client[] = []
  let answer: any
  while (answer?.status !== 'failure') {
    const client = await connect(t, server.url)
    client.send(authentication(games[clients.push(client) - 1]!, { ...FLAGS, players: LONG_LIST }))
    do answer = await client.nextJson()
    while (answer.event !== 'authenticate')
  }
  t.match(answer, { error: ERROR })
  t.strictSame(await clients.pop()?.closed, { code: 4000, reason: 'goodbye' })
  const refused = games[clients.length]!
  const { short_name: game } = refused
  const asking = await joinAs(t, server.url, games[89]!, { supports: ['channels', 'players'] })
  t.match(await ask(asking, 'players/status', { game }), { error: 'unknown game' }, 'never online')

  // It authenticates with fewer players, and keeps them when more would exceed the limit.
  const back = await joinAs(t, server.url, refused, { ...ALL, players: ['Al', 'Bo'] })
  for (const round of [1, 2]) {
    back.send({ event: 'heartbeat', payload: { players: LONG_LIST } })
    const { payload } = await ask(asking, 'players/status', { game })
    t.strictSame(payload, { game, players: ['Al', 'Bo'] }, `${round}`)
  }
  // Uses up the remaining capacity, one name at a time.
  answer = undefined
  for (let i = 0; answer?.status !== 'failure' && i < 1000; i++) {
    server.pass(1000)
    answer = await ask(back, 'players/sign-in', { name: `${i}`.padEnd(256, '_') })
  }
  t.match(answer, { status: 'failure', error: ERROR })
  t.match(await ask(back, 'players/sign-out', { name: 'Al' }), SUCCESS, 'less fits')
  t.match(await ask(clients[0]!, 'games/status', { game }), SUCCESS)
  t.ok([...clients, back].every(({ socket }) => socket.readyState === socket.OPEN))
})

void t.test('a new or reconnected node receives all games and player lists', async (t) => {
  const games = [makeGame('Ann'), makeGame('Bob'), makeGame('Cid')] as const
  const broker = new MemoryNetwork()
  const engines = [broker.createEngine(), broker.createEngine()] as const
  const here = await startGossip(t, { games, websock: { engine: engines[0] }, ...HOURS })
  const bob = await joinAs(t, here.url, games[1], { players: LONG_LIST })
  const there = await startGossip(t, { games, websock: { engine: engines[1] }, ...HOURS })
  const asking = await joinAs(t, there.url, games[0], ALL)
  const askUntil = async (game: string, is: (players: string[]) => boolean): Promise<void> => {
    const deadline = performance.now() + 20_000
    for (;;) {
      // Keeps the requests below the rate limit.
      there.pass(1000)
      const answer = await ask(asking, 'players/status', { game })
      if (is(answer.payload?.players ?? [])) return
      if (performance.now() > deadline) throw new Error(`still ${JSON.stringify(answer)}`)
    }
  }
  await askUntil('Bob', ({ length }) => length === LONG_LIST.length)
  broker.goDown(engines[1])
  bob.send({ event: 'heartbeat', payload: { players: ['Bo'] } })
  await expectNoMessage(bob)
  await joinAs(t, here.url, games[2], { ...ALL, players: ['Cy'] })
  t.match(await ask(asking, 'players/status', { game: 'Cid' }), { error: 'unknown game' })
  broker.goUp(engines[1])
  await askUntil('Cid', ([first]) => first === 'Cy')
  await askUntil('Bob', ({ length }) => length === 1)
})

void t.test('games/disconnect is sent for the games of a node that has died', async (t) => {
  const { games: [ann, ...others], here, there, die } = await startPair(t, { onlineForMs: 1000 })
  const watcher = await joinAs(t, here.url, ann, ALL)
  for (const game of others) {
    await joinAs(t, there.url, game)
    t.match(await watcher.nextJson(), {
      event: 'games/connect', payload: { game: game.short_name }
    })
  }
  // Bob has a socket on each node.
  const bobHere = await joinAs(t, here.url, others[0])
  die()
  // Dan reconnects before the end of the node is noticed, so games/connect may be sent or not.
  const danHere = await joinAs(t, here.url, others[2])
  const heard: any[] = []
  while (heard.at(-1)?.event !== 'games/disconnect') heard.push(await watcher.nextJson())
  t.match(heard.pop(), { event: 'games/disconnect', ref: FRESH, payload: { game: 'Cid' } })
  t.ok(heard.every(({ event, payload }) =>
    event === 'games/connect' && ['Bob', 'Dan'].includes(payload.game)))
  for (const client of [watcher, bobHere, danHere]) await expectNoMessage(client)
})

void t.test('the players of a game on two nodes stay when one of the nodes has died', async (t) => {
  const { games: [ann, bob, cid, dan], here, there, die } =
    await startPair(t, { onlineForMs: 60_000 })
  const agent = { user_agent: 'Mud 1.0' }
  const asking = await joinAs(t, here.url, ann, ALL)
  const seen = await watchGames(t, here)
  for (const game of [bob, dan]) {
    await joinAs(t, there.url, game, { players: [game.name], ...agent })
    await seen(game.short_name, (known) => known?.players[0] === game.name)
  }
  // Bob sends the same players to this node, and Dan none.
  const bobHere = await joinAs(t, here.url, bob, agent)
  bobHere.send({ event: 'heartbeat', payload: { players: [bob.name] } })
  await expectNoMessage(bobHere)
  await joinAs(t, here.url, dan, agent)
  await joinAs(t, there.url, cid)
  await seen('Cid', (known) => known !== undefined)
  die()
  await seen('Cid', (known) => known === undefined)
  for (const { short_name: game, name } of [bob, dan]) {
    t.match((await ask(asking, 'players/status', { game })).payload, { game, players: [name] })
    const { payload } = await ask(asking, 'games/status', { game })
    t.match(payload, { game, player_online_count: 1, ...agent })
  }
})

void t.test('a confirmed sign-in lets any node send a tell to the player', async (t) => {
  // Delays each publication by 20 ms.
  const { games, here, there } = await startPair(t, {}, (engine) => {
    const start = engine.start.bind(engine)
    return Object.assign(engine, {
      start: (listener: Parameters<typeof start>[0]) => start({
        up: () => listener.up(),
        down: (...args) => listener.down(...args),
        dropped: (...args) => listener.dropped(...args),
        receive: (...args) => { setTimeout(() => listener.receive(...args), 20) }
      })
    })
  })
  const seen = await watchGames(t, there)
  const ann = await joinAs(t, here.url, games[0], { ...ALL, players: ['Al'] })
  await seen('Ann', (known) => known !== undefined)
  const bob = await joinAs(t, there.url, games[1], { ...FLAGS, players: ['Bo'] })
  for (let n = 0; n < 10; n++) {
    const name = `player ${n}`
    t.match(await ask(ann, 'players/sign-in', { name }), SUCCESS)
    t.match(await tell(bob, 'Bo', games[0], name), SUCCESS, `${name} is known`)
  }
})
