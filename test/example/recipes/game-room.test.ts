import tap, { type Test } from 'tap'
import { loadExample } from '../../helpers/built.ts'
import { connect, type Client } from '../../helpers/client.ts'
import { startPlugin } from '../../helpers/example/plugins.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { until } from '../../helpers/until.ts'

const { Game } = loadExample('recipes/game')

/** Creates a game to which nobody has connected yet. */
async function create (t: Test) {
  const server = await startPlugin(t, 'recipes/game-room')
  const response = await server.app.inject().post('/games').body({ x: 'ann', o: 'bob' })
  const open = (name: string) => connect(t, server.url(`/games/${response.json().id}?name=${name}`))
  return { server, open }
}

/** Starts a game, and connects the spectator Eve and both players. No message is left unread. */
async function start (t: Test) {
  const { server, open } = await create(t)
  const eve = await open('eve')
  const ann = await open('ann')
  const bob = await open('bob')
  for (const client of [eve, ann, bob]) await nextWhere(client, ({ players }) => players.o.online)

  /** Makes these moves in turn, starting with Ann. Returns the last snapshot that Eve receives. */
  async function play (...cells: number[]): Promise<any> {
    let snapshot: unknown
    for (const [index, cell] of cells.entries()) {
      const player = index % 2 === 0 ? ann : bob
      player.send({ event: 'move', cell })
      snapshot = await eve.nextJson()
    }
    return snapshot
  }

  /** Returns the current state of the game, as a new spectator receives it. */
  const look = async (): Promise<any> => (await open('visitor')).nextJson()
  return { server, open, ann, bob, eve, play, look }
}

async function nextWhere (client: Client, matches: (update: any) => unknown): Promise<any> {
  let update = await client.nextJson()
  while (!matches(update)) update = await client.nextJson()
  return update
}

/** Sends a move that is not allowed, and returns the reason. */
async function rejectionOf (client: Client, cell: number): Promise<string> {
  client.send({ event: 'move', cell })
  return (await nextWhere(client, ({ event }) => event === 'rejected')).reason
}

test('players and spectators receive the same game', async (t) => {
  const { server, ann, bob, play } = await start(t)
  const last = await play(0, 3, 1, 4, 2)
  t.strictSame(last, {
    event: 'snapshot',
    players: { x: { name: 'ann', online: true }, o: { name: 'bob', online: true } },
    cells: ['x', 'x', 'x', 'o', 'o', null, null, null, null],
    started: true,
    turn: 'x',
    remainingMs: 0,
    result: { winner: 'x', by: 'line' }
  })
  for (const player of [ann, bob]) {
    t.strictSame(await nextWhere(player, ({ result }) => result), last)
  }
  t.equal(await rejectionOf(ann, 8), 'the game is over')
  t.strictSame(server.logs, [])
})

test('a full board without a line is a draw', async (t) => {
  const { play } = await start(t)
  t.strictSame((await play(0, 1, 2, 4, 3, 5, 7, 6, 8)).result, { by: 'draw' })
})

test('a move against the rules is rejected, and changes nothing', async (t) => {
  const { ann, bob, eve, play, look } = await start(t)
  const { cells } = await play(4)
  t.equal(await rejectionOf(ann, 0), 'it is not your turn')
  t.equal(await rejectionOf(bob, 4), 'the cell is taken')
  t.equal(await rejectionOf(eve, 0), 'spectators cannot move')
  t.hasStrict(await look(), { cells, turn: 'o' })
})

test('a game needs two different players', async (t) => {
  const { app } = await startPlugin(t, 'recipes/game-room')
  t.equal((await app.inject().post('/games').body({ x: 'ann', o: 'ann' })).statusCode, 400)
})

test('the game and its turn clock start when both players are online', async (t, clock) => {
  const { open } = await create(t)
  const eve = await open('eve')
  const early = await open('ann')
  t.equal(await rejectionOf(early, 4), 'the game has not started')
  await nextWhere(eve, ({ players }) => players.x.online)
  early.socket.terminate()
  await nextWhere(eve, ({ players }) => !players.x.online)
  await clock.advance(290_000)

  const bob = await open('bob')
  t.hasStrict(await bob.nextJson(), { started: false, remainingMs: 30_000, result: undefined })
  await open('ann')
  t.hasStrict(await bob.nextJson(), { started: true, result: undefined })
  await clock.advance(29_999)
  t.equal((await (await open('ann')).nextJson<any>()).result, undefined)
  await clock.advance(1)
  const { result } = await nextWhere(bob, ({ result }) => result)
  t.strictSame(result, { winner: 'o', by: 'timeout' }, 'a reconnect does not restart the clock')
})

test('a game that does not start is deleted after five minutes', async (t, clock) => {
  const { open } = await create(t)
  await clock.advance(299_999)
  const ann = await open('ann')
  t.hasStrict(await ann.nextJson(), { started: false })
  await clock.advance(1)
  t.strictSame(await ann.closed, { code: 1000, reason: 'the game is over' })
  t.strictSame(await (await open('bob')).closed, { code: 4404, reason: 'no such game' })
})

test('each move restarts the turn clock, and a player who runs out loses', async (t, clock) => {
  const { eve, play, look } = await start(t)
  await clock.advance(20_000)
  await play(4)
  await clock.advance(29_999)
  t.equal((await look()).result, undefined)
  await clock.advance(1)
  t.strictSame((await eve.nextJson<any>()).result, { winner: 'x', by: 'timeout' })
})

test('a player who reconnects within the grace period continues', async (t, clock) => {
  const { open, ann, eve, play, look } = await start(t)
  const { cells } = await play(4, 0)
  ann.socket.terminate()
  await nextWhere(eve, ({ players }) => !players.x.online)
  await clock.advance(9999)

  const again = await open('ann')
  t.hasStrict(await again.nextJson(), { cells, players: { x: { online: true } } })
  await clock.advance(10_000)
  t.equal((await look()).result, undefined)
  t.hasStrict(await again.askJson({ event: 'move', cell: 8 }), { turn: 'o' })
})

test('a player who stays offline forfeits, and can still see the result', async (t, clock) => {
  const { open, ann, eve } = await start(t)
  ann.socket.terminate()
  await nextWhere(eve, ({ players }) => !players.x.online)
  await clock.advance(10_000)
  const result = { winner: 'o', by: 'forfeit' }
  t.hasStrict(await eve.nextJson(), { result })
  t.hasStrict(await (await open('ann')).nextJson(), { result })
})

test('a second connection takes the seat, without a grace period', async (t, clock) => {
  const { server, open, ann, look } = await start(t)
  await open('ann')
  t.strictSame(await ann.closed, { code: 4409, reason: 'playing elsewhere' })
  await until(() => server.app.websock.connections.size === 3)
  await clock.advance(10_000)
  const { players, result } = await look()
  t.strictSame({ online: players.x.online, result }, { online: true, result: undefined })
})

test('a tick sends the latest pointer of each player in one message', async (t, clock) => {
  const { ann, bob, eve, play } = await start(t)
  async function point (client: Client, ...cells: number[]): Promise<void> {
    for (const cell of cells) client.send({ event: 'point', cell })
    // The rejection shows that the server has handled the earlier messages.
    await rejectionOf(client, 4)
  }
  await play(4)

  await point(ann, 0, 1, 2)
  await point(bob, 8, 7)
  await point(eve, 5)
  await clock.advance(50)
  t.strictSame(await eve.nextJson(), { event: 'pointers', x: 2, o: 7 })

  await clock.advance(1000)
  await point(bob, 6)
  await clock.advance(50)
  t.strictSame(await eve.nextJson(), { event: 'pointers', o: 6 }, 'an idle room sends nothing')
})

test('a finished game is deleted after a minute', async (t, clock) => {
  const { server, open, eve, play } = await start(t)
  await play(0, 3, 1, 4, 2)
  await clock.advance(60_000)
  t.strictSame(await eve.closed, { code: 1000, reason: 'the game is over' })
  t.strictSame(await (await open('ann')).closed, { code: 4404, reason: 'no such game' })
  await until(() => server.app.websock.connections.size === 0)
  t.strictSame(server.logs, [])
})

test('an invalid message is rejected, and the player continues', async (t) => {
  const { ann, play } = await start(t)
  t.match(await rejectionOf(ann, 9), /cell/)
  t.hasStrict(await play(4), { turn: 'o' })
})

test('after an error in a callback, the player reconnects and continues', async (t) => {
  const { server, open, ann } = await start(t)
  const move = t.capture(Game.prototype, 'move', () => { throw new Error('a bug') })
  ann.send({ event: 'move', cell: 4 })
  t.equal((await ann.closed).code, 1011)
  t.strictSame(server.logs.map(({ err }) => err?.message), ['a bug'])

  move.restore()
  const again = await open('ann')
  await again.next()
  t.hasStrict(await again.askJson({ event: 'move', cell: 4 }), { turn: 'o' })
})

void tap.test('no timer keeps the process alive after the app has closed', async (t) => {
  function countTimers (): number {
    return process.getActiveResourcesInfo().filter((type) => type === 'Timeout').length
  }
  const before = countTimers()
  const { server } = await start(t)
  await server.app.close()
  await t.resolves(until(() => countTimers() <= before))
})

test('an update that cannot be sent from a timer is logged', async (t, clock) => {
  const { server, ann } = await start(t)
  Object.assign(server.app.websock, { broadcast () { throw new Error('unsendable') } })
  ann.send({ event: 'point', cell: 4 })
  await clock.runUntil(() => server.logs.length > 0)
  t.equal(server.logs[0]?.err?.message, 'unsendable')
  t.equal(ann.socket.readyState, ann.socket.OPEN)
})
