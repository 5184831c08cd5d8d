import t from 'tap'
import { each, playTables, times, type Step, type Table } from './messages/play.ts'
import { has, tell } from './messages/requests.ts'
import { enters } from './messages/sessions.ts'
import { ONE_NODE } from './network.ts'

const BEAT_MS = 15_000
const HEARTBEAT = { event: 'heartbeat' }
const ALL = { supports: ['channels', 'players', 'tells', 'games'] }

const beat: Step = ['time', 'advances', BEAT_MS]
const beats = (count: number): Step[] =>
  times(count, beat, ['A', 'receives', HEARTBEAT], ['A', 'sends', HEARTBEAT], ['A', 'getsNothing'])
const almost: Step[] = [['time', 'advances', BEAT_MS - 1], ['A', 'getsNothing'],
  ['time', 'advances', 1]]

const HEARTBEATS: Table = {
  'a game that answers no heartbeat is closed with 4001 after 45 s': [{ A: {} },
    ...times(2, ...almost, ['A', 'receives', HEARTBEAT]), ...almost, ['A', 'isClosed', 4001]
  ],
  'a game that answers each heartbeat stays, also with invalid answers': [{ A: {} },
    ...each([
      {}, { payload: {} }, { payload: null }, { payload: { players: [''] } }, { payload: 'text' },
      { payload: { players: 5 } }, { ref: 1 }, {}
    ], (answer) =>
      [['A', 'sends', { ...HEARTBEAT, ...answer }], ['A', 'getsNothing'], beat,
        ['A', 'receives', HEARTBEAT]])
  ],
  'a socket that does not authenticate is closed with 4001 after 60 s': [{ A: null },
    ...times(3, beat, ['A', 'getsNothing']), beat, ['A', 'isClosed', 4001]
  ],
  'heartbeat intervals before the authentication count as unanswered': [{ A: null, B: null },
    ...times(2, beat, ['A B', 'getsNothing']), ...enters('A', { supports: ['channels'] }),
    // The third heartbeat without an answer.
    ...enters('B'), ['B', 'sends', HEARTBEAT], ['B', 'getsNothing'],
    beat, ['A', 'isClosed', 4001], ['B', 'receives', HEARTBEAT]
  ],
  'a game is online for 60 s after its last activity, and for 60 s after its last socket': [
    { A: ALL, B: { players: ['Bo'] }, B2: {} },
    ...beats(1), ['time', 'advances', 1], ['B B2', 'disconnects'],
    ['time', 'advances', BEAT_MS - 1],
    ['A', 'receives', HEARTBEAT], ['A', 'sends', HEARTBEAT], ...beats(1),
    ['time', 'advances', BEAT_MS - 1], has('A', '@B', ['Bo']), ['time', 'advances', 1],
    ['A', 'receives', HEARTBEAT],
    ['A', 'sends', HEARTBEAT], ['A', 'players/status', { game: '@B' }, 'unknown game'],
    ['A', 'tells/send', tell, 'game offline'],
    ...beats(1), ['time', 'advances', 1], ['A', 'isNotified', 'games/disconnect', { game: '@B' }],
    ['B', 'connects', {}], ['A', 'isNotified', 'games/connect', { game: '@B' }], has('A', '@B', [])
  ]
}

/** Requests, and the players of a game that is still online because it has sent them. */
const SIGNS: ReadonlyArray<
  readonly [message: { event: string, payload?: object, ref?: number }, players?: string[]]
> = [
  [HEARTBEAT, []],
  [{ event: 'players/sign-in', payload: { name: 'Cy' } }, ['Cy', 'Bo']],
  [{ event: 'players/sign-out', payload: { name: 'Bo' } }, []],
  [{ event: 'channels/subscribe', payload: { channel: 'gossip' } }, ['Bo']],
  [{ event: 'channels/unsubscribe', payload: { channel: 'testing' } }, ['Bo']],
  [{ event: 'channels/send', payload: { channel: 'testing' } }],
  [{ event: 'players/status', ref: 1 }],
  [{ event: 'games/status' }]
]

const ACTIVITY: Table = Object.fromEntries(SIGNS.map(([message, players]) => [
  `${message.event} ${players === undefined ? 'does not count' : 'counts'} as activity`, [
    { A: ALL, B: { ...ALL, channels: ['testing'], players: ['Bo'] } },
    ['time', 'advances', 40_000], ['A', 'sends', HEARTBEAT], ['B', 'sends', message],
    ['B A', 'discards'],
    ['time', 'advances', 40_000],
    ...players === undefined
      ? [
          ['A', 'players/status', { game: '@B' }, 'unknown game'],
          // Neither can it send.
          ['B', 'tells/send', { ...tell, to_game: '@A' }, 'game offline']
        ] as const
      : [has('A', '@B', players)]
  ]
]))

void t.test('with heartbeats every 15 s', (t) =>
  playTables(t, { HEARTBEATS }, ONE_NODE, { timersByHand: true }))

void t.test('without heartbeats', (t) =>
  playTables(t, { ACTIVITY }, ONE_NODE, { timersByHand: true, heartbeatMs: 3_600_000 }))
