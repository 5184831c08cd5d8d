import t from 'tap'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { connect, type Client } from '../../helpers/client.ts'
import { startExample } from '../../helpers/example.ts'
import { authentication, joinAs, makeGame, startGossip, writeGames } from './server.ts'

const GAMES = [
  makeGame('Ann'), makeGame('Bob'), makeGame('Hid', { display: false }),
  makeGame('Pat', { display_players: false })
]

const options = { skip: skipWithout('chromium'), timeout: 240_000 }

void t.test('the page shows the games', { ...options }, async (t) => {
  const server = await startExample(t, 0, { GOSSIP_GAMES: writeGames(t, GAMES) })
  const { page, problems } = await openPage(t, server.http('/'))
  await page.getByRole('link', { name: 'Gossip' }).first().click()
  await page.waitForURL('**/gossip')
  await page.waitForSelector('#state[data-state=open]')
  await page.waitForSelector(`#socket-url >> text="${server.ws('/socket')}"`)
  await page.waitForSelector('#no-form >> text=This server has no demo games')
  t.notOk(await page.locator('#speak').isVisible(), 'no form to talk, without the demo games')
  t.equal(await page.locator('#games .game').count(), 0)

  const [ann, bob] = await Promise.all(GAMES.slice(0, 2).map((game) =>
    joinAs(t, server.ws('/socket'), game, {
      supports: ['channels', 'players'],
      channels: ['gossip'],
      players: ['<i>Al</i>'],
      user_agent: 'Agent 1.0'
    })))
  await page.waitForSelector('#games .game[data-game=Ann] .here li >> text="<i>Al</i>"')
  await page.waitForSelector('#games .game[data-game=Bob] >> text="Agent 1.0"')
  for (const [client, name, message] of [
    [ann!, 'Al', 'hello there'],
    [bob!, 'Bo', 'hi <b>bold</b> 1 > 0']
  ] as const) client.send({ event: 'channels/send', payload: { channel: 'gossip', name, message } })
  await page.waitForSelector(
    '#talk .message:has(.nick:text("Al@Ann")):has(.tag:text("gossip")) >> text="hello there"'
  )
  await page.waitForSelector('#talk .message:has(.nick:text("Bo@Bob")) >> text="hi bold 1 > 0"')
  ann!.send({ event: 'players/sign-in', payload: { name: 'Amy' } })
  await page.waitForSelector('#games .game[data-game=Ann] .here li >> text="Amy"')
  ann!.send({ event: 'players/sign-out', payload: { name: 'Amy' } })
  await page.waitForSelector('#games .game[data-game=Ann] .here li >> text="Amy"', {
    state: 'detached'
  })
  t.equal(await page.locator('#games i, #talk b').count(), 0, 'markup stays text')
  t.strictSame(problems, [])
})

void t.test('a visitor can send messages as a demo game', { ...options }, async (t) => {
  const server = await startExample(t)
  const { page, problems } = await openPage(t, server.http('/gossip'))
  const { page: witness } = await openPage(t, server.http('/gossip'))
  for (const one of [page, witness]) await one.waitForSelector('#state[data-state=open]')
  const feed = await connect(t, server.ws('/ws/gossip'))
  const say = async (game: string, player: string, text: string): Promise<void> => {
    await page.selectOption('#game', game)
    await page.fill('#player', player)
    await page.fill('#text', text)
    await page.press('#text', 'Enter')
    for (const one of [page, witness]) {
      await one.waitForSelector(
        `#talk .message:has(.nick:text("${player}@${game}")):has(.tag:text("gossip")) ` +
        `>> text="${text}"`
      )
    }
    // No wait: the feed sends the player before the message.
    t.equal(await witness.locator(`#games .game[data-game=${game}] .here li`).count(), 1)
    // The confirmation, which clears the form, arrives on another socket.
    await page.waitForSelector('#outcome:empty', { state: 'attached' })
  }
  await say('Brume', 'Vic', 'hello')
  await say('Ardent', 'Ann', 'hi')
  await say('Brume', 'Vic', 'and again')
  t.strictSame(await page.locator('#talk .text').allTextContents(), ['hello', 'hi', 'and again'])
  t.equal(await page.inputValue('#text'), '')

  // Everybody can read the id of a page's message, so it must not hide a message that repeats it.
  const { id } = await nextTalk(feed)
  t.type(id, 'string')
  const demoGames: any = await (await fetch(server.http('/gossip/demo-games'))).json()
  const other = await joinAs(t, server.ws('/socket'), demoGames[0], { channels: ['gossip'] })
  for (const [ref, message] of [[id, 'same id'], [undefined, 'last']]) {
    other.send({ event: 'channels/send', ref, payload: { channel: 'gossip', message } })
  }
  await page.waitForSelector('#talk >> text="last"')
  t.equal(await page.locator('#talk >> text="same id"').count(), 1)

  await page.fill('#channel', 'all')
  await page.fill('#text', 'nowhere')
  await page.click('#send')
  await page.waitForSelector('#outcome >> text=Could not subscribe to "all"')
  t.equal(await page.inputValue('#text'), 'nowhere', 'a rejected message stays in the form')
  t.strictSame(problems, [])
})

void t.test('a page gets a game before its first message', async (t) => {
  const server = await startGossip(t, { games: GAMES })
  const pages = [
    await connect(t, server.ws('/ws/gossip')), await connect(t, server.ws('/ws/gossip'))
  ]
  for (const game of GAMES.slice(0, 2)) {
    const client = await connect(t, server.url)
    client.send(authentication(game, { channels: ['gossip'] }))
    client.send({ event: 'channels/send', payload: { channel: 'gossip', message: 'hello' } })
    for (const page of pages) {
      let online = false
      for (;;) {
        const message: any = await page.nextJson(20_000)
        if (message.event === 'offline') t.fail('no game has left')
        if (message.event === 'talk') break
        online ||= message.games.some((one: any) => one.game === game.short_name)
      }
      t.ok(online, game.short_name)
    }
  }
})

void t.test('a page does not receive the ref of a game', async (t) => {
  const server = await startGossip(t, { games: GAMES })
  const feed = await connect(t, server.ws('/ws/gossip'))
  const game = await joinAs(t, server.url, GAMES[0]!, { channels: ['gossip'] })
  const payload = { channel: 'gossip', message: 'hello' }
  game.send({ event: 'channels/send', ref: 'ann@example.com', payload })
  t.notMatch(JSON.stringify(await nextTalk(feed)), 'ann@example.com')
})

void t.test('a page receives no hidden data, and is closed with 1008 if it sends', async (t) => {
  const server = await startGossip(t, { games: GAMES })
  for (const game of [GAMES[2]!, GAMES[3]!, GAMES[0]!]) {
    await joinAs(t, server.url, game, { players: ['Al'] })
  }
  const client = await connect(t, server.ws('/ws/gossip'))
  const { event, games }: any = await client.nextJson()
  t.equal(event, 'online')
  t.strictSame(games.map(({ game, players }: any) => ({ game, players })), [
    { game: 'Ann', players: ['Al'] }, { game: 'Pat', players: [] }
  ])
  client.send({
    event: 'talk', channel: 'gossip', game: 'Ann', name: 'Al', message: 'forged', at: 1
  })
  t.equal((await client.closed).code, 1008)
})

/** Resolves with the next chat message on the feed. */
async function nextTalk (feed: Client): Promise<any> {
  for (;;) {
    const message: any = await feed.nextJson(20_000)
    if (message.event === 'talk') return message
  }
}
