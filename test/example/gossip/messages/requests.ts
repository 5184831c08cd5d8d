import { each, joins, LINKS, quits, type Step, type Table } from './play.ts'
import { enters } from './sessions.ts'

const GOSSIP = { channels: ['gossip'] }
const talk = (game: string, name = '', message = '') => ({ channel: 'gossip', game, name, message })
/** Says something on the channel `gossip`. */
const says = (who: string, message: string, more: object = {}): Step =>
  [who, 'channels/send', { channel: 'gossip', message, ...more }]
const hears = (who: string, game: string, message: string, name = ''): Step =>
  [who, 'isNotified', 'channels/broadcast', talk(game, name, message)]
const nameOf = (n: number) => `ch-${`${n}`.replace(/\d/g, (digit) => 'abcdefghij'[+digit]!)}`

export const CHANNELS: Table = {
  'channels/subscribe accepts 3 to 15 letters, - and _; the error for another name contains it': [
    { A: {}, A2: {} },
    ...['abc', 'a-B_c', '---', 'fifteen-letters'].map((channel) => joins('A', channel)),
    ...['', 'ab', 'sixteen-letters_', 'a b', 'abc1', 'übel', 'all', 'aLl', '<b>', 'abc\n']
      .map((channel) => joins('A2', channel, `Could not subscribe to "${channel}"`)),
    joins('A2', null, 'Could not subscribe to ""')
  ],
  'channel names are case-sensitive': [{ A: { channels: ['Gossip'] }, B: GOSSIP },
    says('B', 'm'), ['A', 'getsNothing'], joins('A', 'gossip'), says('B', 'n'),
    hears('A', '@B', 'n')
  ],
  'a request without a channel is confirmed': [{ A: {} },
    ['A', 'channels/subscribe', {}], ['A', 'channels/unsubscribe', {}], ['A', 'channels/send', {}]
  ],
  'a second subscription to a channel is confirmed, and each message still arrives once': [
    { A: GOSSIP, B: GOSSIP },
    joins('A', 'gossip'), says('B', 'm'), hears('A', '@B', 'm'), ['A', 'getsNothing']
  ],
  'channels/unsubscribe ends the messages, and is confirmed when there is no subscription': [
    { A: GOSSIP, B: GOSSIP },
    quits('A', 'gossip'), quits('A', 'gossip'), quits('A', null), says('B', 'm'),
    ['A', 'getsNothing']
  ],
  'channels/send reaches all subscribed sockets, except those of the sending game': [
    { A: GOSSIP, A2: GOSSIP, B: GOSSIP, B2: GOSSIP, C: {}, D: null },
    says('A', 'hi', { name: 'Al', id: 5 }), hears('B B2', '@A', 'hi', 'Al'),
    ['A A2 B C', 'getsNothing']
  ],
  'channels/send to a channel without a subscription is confirmed, and reaches nobody': [
    { A: {}, B: GOSSIP },
    says('A', 'm'), says('A', 'm', { channel: null }), ['B', 'getsNothing']
  ],
  'a missing name or message is sent as an empty string, and tags are removed from both': [
    { A: GOSSIP, B: GOSSIP },
    ['B', 'channels/send', { channel: 'gossip' }], hears('A', '@B', ''),
    says('B', "<send 'x'>1 < 2 >3<> a<b", { name: '<b>B</b>' }), hears('A', '@B', '1 3 a<b', 'B'),
    says('B', ` ${'é'.repeat(20_000)}\n`), hears('A', '@B', ` ${'é'.repeat(20_000)}\n`)
  ],
  'unclosed tags are kept, also 200,000 of them': [{ A: GOSSIP, B: GOSSIP },
    ...each([
      ['<'.repeat(200_000), '<'.repeat(200_000)],
      [`<b>b</b>${'<'.repeat(200_000)}`, `b${'<'.repeat(200_000)}`],
      [`<${'<>'.repeat(50_000)}`, '']
    ] as const, ([message, heard]) => [says('B', message), hears('A', '@B', heard)])
  ],
  'a socket has at most 256 channels': [
    { A: { channels: Array.from({ length: 256 }, (_, n) => nameOf(n)) } },
    joins('A', 'gossip', 'Could not subscribe to "gossip"'), joins('A', nameOf(255)),
    quits('A', nameOf(0)), joins('A', 'gossip')
  ],
  'confirmations have the order of the requests, and broadcasts the order of their sender': [
    { A: GOSSIP, B: GOSSIP },
    ...each([1, 2, 3, 4], (ref) => [
      ['B', 'sends',
        { event: 'channels/send', ref, payload: { channel: 'gossip', message: `${ref}` } }]
    ]),
    ...each([1, 2, 3, 4], (ref) =>
      [['B', 'receives', { event: 'channels/send', ref, status: 'success' }]]),
    ...[1, 2, 3, 4].map((ref) => hears('A', '@B', `${ref}`))
  ]
}

const players = { supports: ['channels', 'players'] }
export const has = (who: string, game: string, players: string[]): Step =>
  [who, 'players/status', { game }, { payload: { game, players } }]
/** Replaces the list of a game, without an answer. */
const lists = (who: string, players: string[], more: object = {}): Step[] =>
  [[who, 'sends', { event: 'heartbeat', payload: { players }, ...more }], [who, 'getsNothing']]

const MANY = Array.from({ length: 3000 }, (_, i) => `Player ${i} ☃`)
/** Names of 256 characters, 259 with quotes and comma. 256 KiB have room for one more name. */
const LONG_LIST = Array.from({ length: 1011 }, (_, i) => `${i}`.padEnd(256, '.'))
const LAST = 'last'.padEnd(256, '.')

/** A player signs in or out, and another game hears it. */
const signs = (who: string, way: 'in' | 'out', name: string, error?: string): Step =>
  [who, `players/sign-${way}`, { name }, error]
const sees = (who: string, way: 'in' | 'out', name: string): Step =>
  [who, 'isNotified', `players/sign-${way}`, { game: '@A', name }]

export const PLAYERS: Table = {
  'each request fails without the flag "players"': [{ A: {} },
    ...each(['players/sign-in', 'players/sign-out', 'players/status'], (event) =>
      each([{ name: 'Al' }, {}, undefined], (payload) =>
        [['A', event, payload, 'missing support for "players"']])),
    ['A', 'sends', { event: 'players/sign-in', payload: { name: 'Al' } }], ['A', 'getsNothing']
  ],
  'players/sign-in puts the player first in the list, and notifies the other games with the flag': [
    { A: { ...players, players: ['Ash'] }, A2: players, B: players, C: {} },
    signs('A', 'in', 'Al'), sees('B', 'in', 'Al'), ['A A2 B C', 'getsNothing'],
    has('B', '@A', ['Al', 'Ash'])
  ],
  'players/sign-in of a listed player is confirmed without a notification; case counts': [
    { A: { ...players, players: ['Al'] }, B: players },
    signs('A', 'in', 'Al'), ['B', 'getsNothing'], has('B', '@A', ['Al']),
    signs('A', 'in', 'al'), sees('B', 'in', 'al')
  ],
  'players/sign-in with an empty name fails': [{ A: players, B: players },
    signs('A', 'in', '', 'Name cannot be empty'), ['B', 'getsNothing'], has('A', '@A', [])
  ],
  'players/sign-out removes the player from the list, and notifies the other games with the flag': [
    { A: { ...players, players: ['Al', 'Ash'] }, A2: players, B: players, C: {} },
    signs('A2', 'out', 'Al'), sees('B', 'out', 'Al'), ['A A2 B C', 'getsNothing'],
    has('B', '@A', ['Ash'])
  ],
  'players/sign-out of a player who is not listed is not answered': [
    { A: { ...players, players: ['Al'] }, B: players },
    ['A', 'sends', { event: 'players/sign-out', ref: 1, payload: { name: 'al' } }],
    ['A B', 'getsNothing'], has('B', '@A', ['Al'])
  ],
  'a heartbeat replaces the whole list, without empty names and without notifications': [
    { A: { ...players, players: ['Al', ''] }, B: players },
    has('B', '@A', ['Al']),
    ...lists('A', ['Bo', '', 'Cy'], { ref: 1 }), ['B', 'getsNothing'], has('B', '@A', ['Bo', 'Cy']),
    ['A', 'sends', { event: 'heartbeat', payload: {} }], ['A', 'getsNothing'], has('B', '@A', []),
    ...lists('A', ['Di']), ['A', 'sends', { event: 'heartbeat' }], ['A', 'getsNothing'],
    has('B', '@A', []),
    ...each([['Di', 'Ed'], ['Di\nEd'], ['Di', 'Ed'], ['Ed', 'Di'], ['Ed']], (names) =>
      [...lists('A', names), has('B', '@A', names)])
  ],
  'a list of 3000 players is kept, and can be replaced by a shorter one': [
    { A: players, B: players },
    ...lists('A', MANY), signs('A', 'in', 'Zoe'), sees('B', 'in', 'Zoe'),
    has('B', '@A', ['Zoe', ...MANY]), ...lists('A', ['Al']), has('B', '@A', ['Al'])
  ],
  'players/sign-in fails when the list would be larger than 256 KiB, the largest frame': [
    { A: players, B: players },
    ...lists('A', LONG_LIST), signs('A', 'in', LAST), sees('B', 'in', LAST),
    signs('A', 'in', 'n'.repeat(256), 'an error occurred, try again'), ['B', 'getsNothing'],
    has('B', '@A', [LAST, ...LONG_LIST]), signs('A', 'in', LAST), signs('A', 'out', LAST),
    sees('B', 'out', LAST), signs('A', 'in', 'Zoe'), sees('B', 'in', 'Zoe')
  ],
  'players/status without a ref, or with the ref null, is not answered': [
    { A: players, B: players },
    ...each([
      {}, { ref: null }, { ref: null, payload: { game: '@B' } }, { payload: { game: 'Nobody' } }
    ], (more) => [['A', 'sends', { event: 'players/status', ...more }]]),
    ['A', 'getsNothing']
  ],
  'players/status with a game is one answer, also for the own game; the case of its name counts': [
    { A: { ...players, players: ['Al'] }, B: players },
    has('A', '@A', ['Al']), has('A', '@B', []), ['A', 'getsNothing'],
    ...each(['Nobody', 'grapevine', '', '@A.lower', '@C'], (game) =>
      [['A', 'players/status', { game }, 'unknown game']])
  ],
  'a hidden game causes no notifications, and players/status finds it by name': [
    { H: { ...players, players: ['Hal'] }, B: players },
    signs('H', 'in', 'Hob'), signs('H', 'out', 'Hal'),
    ['B', 'getsNothing'], has('B', '@H', ['Hob'])
  ],
  'a game with hidden players causes no notifications, and players/status shows no players': [
    { P: { ...players, players: ['Pat'] }, B: players },
    signs('P', 'in', 'Pip'), signs('P', 'out', 'Pat'),
    ['B', 'getsNothing'], has('B', '@P', [])
  ]
}

const all = { supports: ['channels', 'players', 'tells'] }
const told = { from_name: 'Al', to_name: 'Bo', sent_at: '2018-08-27T12:00:00Z', message: 'psst' }
export const tell = { ...told, to_game: '@B' }
const received = { ...told, from_game: '@A' }
const pair = { A: { ...all, players: ['Al'] }, B: { ...all, players: ['Bo'] } }

/** A tells B, and B is told, with changes of the payload. */
const tells = (more: object = {}, error?: string): Step =>
  ['A', 'tells/send', { ...tell, ...more }, error]
const isTold = (who: string, more: object = {}): Step =>
  [who, 'isNotified', 'tells/receive', { ...received, ...more }]

export const TELLS: Table = {
  'tells/send is confirmed, and delivered to the sockets of the game that have the flag': [
    { ...pair, B2: all, B3: {}, C: all }, tells(), isTold('B B2'), ['A B B3 C', 'getsNothing']
  ],
  'tells/send without a ref is delivered, and not confirmed': [pair,
    ['A', 'sends', { event: 'tells/send', payload: tell }], ['A', 'getsNothing'], isTold('B')
  ],
  'games and players are found in any case, and the names and the text are delivered as sent': [
    pair, tells({ from_name: 'aL', to_game: '@B.lower', to_name: 'bO', message: '<b> psst' }),
    isTold('B', { from_name: 'aL', to_name: 'bO', message: '<b> psst' })
  ],
  // The tell waits in the own mailbox until the confirmation has been sent.
  'a tell to the own game is delivered': [pair,
    tells({ to_game: '@A', to_name: 'al' }), isTold('A', { to_name: 'al' })
  ],
  'tells/send fails without the flag "tells", whatever its payload': [
    { A: { players: ['Al'] }, B: pair.B },
    ...each([tell, {}, undefined], (payload) =>
      [['A', 'tells/send', payload, 'missing support for "tells"']])
  ],
  'the payload has exactly five keys, and each value is a string': [pair,
    ...each([
      undefined, null, 'text', {}, { ...tell, more: 1 }, { ...tell, message: 5 },
      { ...tell, to_name: null }, { ...tell, from_name: undefined }
    ], (payload) => [['A', 'tells/send', payload, 'invalid payload']]),
    ['A', 'sends', { event: 'tells/send', payload: {} }], ['A B', 'getsNothing']
  ],
  'sent_at is an ISO 8601 time in UTC': [pair,
    ...each([
      '2018-08-27T12:00:00.5Z', '2018-08-27T12:00:00.123456Z', '2020-02-29T23:59:59Z'
    ], (at) => [tells({ sent_at: at }), isTold('B', { sent_at: at })]),
    ...each([
      '', 'now', '2018-08-27', '2018-08-27T12:00:00', '2018-08-27T12:00:00+00:00',
      '2018-08-27T14:00:00+02:00', '2018-02-30T12:00:00Z', '2018-13-01T12:00:00Z',
      '2018-08-27T25:00:00Z', '2018-08-27 12:00:00Z', '20180827T120000Z', '2018-08-27T12:00:00Z ',
      '2018-08-27T12:00:00.Z'
    ], (at) => [tells({ sent_at: at }, 'invalid payload')])
  ],
  'payload, game, flag of the game, sender and receiver are checked in this order': [
    { ...pair, C: { ...players, players: ['Cy'] } },
    ...each([
      ['invalid payload', { to_game: 'Nobody', sent_at: 'now' }],
      ['game offline', { to_game: 'Nobody', from_name: 'Nobody' }],
      ['game offline', { to_game: '@D' }],
      ['game offline', { to_game: 'grapevine', to_name: 'system' }],
      ['not supported', { to_game: '@C', from_name: 'Nobody', to_name: 'Cy' }],
      ['sending player offline', { from_name: 'Nobody', to_name: 'Nobody' }],
      ['receiving player offline', { to_name: 'Nobody' }]
    ] as const, ([error, payload]) => [tells(payload, error)]),
    ['B', 'getsNothing']
  ],
  'a tell to a game with hidden players fails with "not supported"': [
    { A: pair.A, P: { ...all, players: ['Pat'] } },
    tells({ to_game: '@P', to_name: 'Pat' }, 'not supported')
  ]
}

const games = { supports: ['channels', 'games'] }
const about = (game: string, more: object = {}) => ({
  status: 'success',
  payload: {
    game, display_name: `The game ${game}`, ...games, channels: [], player_online_count: 0, ...more
  }
})

export const GAMES: Table = {
  'games/connect is sent for the first socket of a game, to the other games with the flag': [
    { A: games, B: {}, C: null, C2: null },
    ...enters('C'), ['A', 'isNotified', 'games/connect', { game: '@C' }], ['B C', 'getsNothing'],
    ...enters('C2'), ['A C', 'getsNothing']
  ],
  'games/connect is not sent for a game that reconnects while it is online': [
    { A: games, B: games, B2: null },
    ['B', 'disconnects'], ...enters('B2'), ['A', 'getsNothing']
  ],
  'games/status needs the flag, and is not answered without a ref or with the ref null': [
    { A: games, B: {} },
    ['B', 'games/status', undefined, 'missing support for "games"'],
    ...each([{}, { ref: null, payload: { game: '@A' } }, { payload: { game: 'Nobody' } }], (more) =>
      [['A', 'sends', { event: 'games/status', ...more }]]),
    ['A', 'getsNothing']
  ],
  'games/status with a game describes that game, or fails with "unknown game"': [
    {
      A: games,
      D: { ...games, channels: ['gossip', 'x'], user_agent: 'Mud 1.0', players: ['Di'] },
      H: games
    },
    ['A', 'games/status', { game: '@D' }, about('@D', {
      channels: ['gossip'], player_online_count: 1, user_agent: 'Mud 1.0', ...LINKS
    })],
    ['A', 'games/status', { game: '@A' }, about('@A')],
    ['A', 'games/status', { game: '@H' }, about('@H')],
    ['A', 'getsNothing'],
    ...each(['Nobody', 'grapevine', '@A.lower', '@C'], (game) =>
      [['A', 'games/status', { game }, 'unknown game']])
  ],
  'games/status has the flags and channels of all sockets of a game': [
    { A: games, B: { channels: ['one'] }, B2: { ...games, channels: ['two'] } },
    ['A', 'games/status', { game: '@B' }, about('@B', { channels: ['one', 'two'] })],
    ['B', 'channels/unsubscribe', { channel: 'one' }],
    ['B', 'channels/subscribe', { channel: 'other' }],
    ['A', 'games/status', { game: '@B' }, about('@B', { channels: ['other', 'two'] })]
  ]
}

const playersOf = (game: string, names: string[] = []) =>
  ({ event: 'players/status', ref: 1, payload: { game, players: names } })

/** Must be the first row of its network, because it expects that no other game is online. */
export const STATUS_OF_ALL: Table = {
  'a status without a game is one answer for each other online game, except hidden games': [
    { A: players, A2: games, B: null, C: null, D: null, H: null, P: null },
    ['A', 'sends', { event: 'players/status', ref: 1 }], ['A', 'getsNothing'],
    ['A2', 'sends', { event: 'games/status', ref: 1 }], ['A2', 'getsNothing'],
    ['A2', 'disconnects'],
    ...enters('B', { ...players, players: ['Bo'] }), ...enters('C', { supports: ['channels'] }),
    ...enters('H'), ...enters('P', { ...players, players: ['Pat'] }),
    ...each([undefined, {}, null], (payload) => [
      ['A', 'sends', { event: 'players/status', ref: 1, payload }, playersOf('@B', ['Bo'])],
      ['A', 'receives', playersOf('@C')], ['A', 'receives', playersOf('@P')], ['A', 'getsNothing']
    ]),
    ...enters('D'),
    ...each([undefined, {}], (payload) => [
      ['D', 'games/status', payload, about('@A', players)],
      ...each([
        about('@B', { ...players, player_online_count: 1 }),
        about('@C', { supports: ['channels'] }), about('@P', players)
      ], (status) => [['D', 'receives', { event: 'games/status', ref: 1, ...status }]]),
      ['D', 'getsNothing']
    ])
  ]
}
