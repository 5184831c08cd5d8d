import { each, joins, quits, times, type Step, type Table } from './play.ts'

const ERROR = 'an error occurred, try again'
const UNKNOWN = { status: 'unknown' }
const HEARTBEAT = { event: 'heartbeat' }
const SUCCESS = {
  event: 'authenticate', status: 'success', payload: { unicode: '✔️', version: '2.3.0' }
}
const CREDENTIALS = { client_id: '@A.id', client_secret: '@A.secret' }
const supports = ['channels']
const GOSSIP = { channels: ['gossip'] }

/** An authentication with the credentials of A, or those of the payload. */
const authenticate = (payload: object, more: object = {}) =>
  ({ event: 'authenticate', payload: { ...CREDENTIALS, ...payload }, ...more })

const subscribe = (channel: unknown, more: object = {}) =>
  ({ event: 'channels/subscribe', payload: { channel }, ...more })

/** The authentication of a socket that is already open. Default flags: channels and games. */
export function enters (who: string, payload: object = {}): Step[] {
  const credentials = { client_id: `@${who[0]}.id`, client_secret: `@${who[0]}.secret` }
  const message = authenticate({ ...credentials, supports: ['channels', 'games'], ...payload })
  return [[who, 'sends', message, SUCCESS], [who, 'receives', HEARTBEAT]]
}

const nested = (levels: number, open: string, close: string, inner = '') =>
  open.repeat(levels) + inner + close.repeat(levels)

/** Frames, refs and responses. */
export const ENVELOPE: Table = {
  'a binary frame gets the status "unknown", before and after authentication': [{ A: null, B: {} },
    ['A', 'sends', Buffer.from('{"event":"heartbeat"}'), UNKNOWN],
    ['B', 'sends', Buffer.from([0]), UNKNOWN]
  ],
  'a ping is answered with its payload': [{ A: null, B: {} }, ['A B', 'ping'],
    ['A B', 'getsNothing']],
  'an unsolicited pong is ignored': [{ A: null, B: {} }, ['A B', 'pong'], ['A B', 'getsNothing']],
  'a confirmation has the ref of its request, of any type': [{ A: {} },
    ...each(['text', 5, null, false, 0, '', [1, { a: null }], { deep: ['r'] }], (ref) => [[
      'A', 'sends', { event: 'channels/unsubscribe', payload: {}, ref },
      { event: 'channels/unsubscribe', ref, status: 'success' }
    ]])
  ],
  'a ref of 64 nested levels is returned; a deeper one gets the status "unknown"': [
    { A: {}, B: null },
    ...each([nested(64, '[', ']'), nested(64, '{"a":', '}', '1')], (ref) => [[
      'A', 'sends', `{"event":"channels/unsubscribe","payload":{},"ref":${ref}}`,
      `{"event":"channels/unsubscribe","ref":${ref},"status":"success"}`
    ]]),
    ...each([65, 5000, 100_000], (levels) => each(['{}', '5'], (payload) => [[
      'A', 'sends',
      `{"event":"channels/unsubscribe","payload":${payload},"ref":${nested(levels, '[', ']')}}`,
      UNKNOWN
    ]])),
    ['B', 'sends', `{"event":"authenticate","payload":5,"ref":${nested(100_000, '[', ']')}}`,
      UNKNOWN]
  ],
  'a request without a ref is carried out, and not answered': [{ A: {}, B: GOSSIP },
    ['A', 'sends', subscribe('gossip')], ['A', 'getsNothing'],
    ['B', 'sends', { event: 'channels/send', payload: { channel: 'gossip', message: 'm' } }],
    ['B', 'getsNothing'],
    ['A', 'isNotified', 'channels/broadcast',
      { channel: 'gossip', game: '@B', name: '', message: 'm' }]
  ],
  'a failure has the event, the ref and the error, and is not sent without a ref': [{ A: {} },
    joins('A', 'x', 'Could not subscribe to "x"'), ['A', 'sends', subscribe('x')],
    ['A', 'getsNothing']
  ],
  'with debug each request is answered for 300 s, also one without a ref': [{ A: { debug: true } },
    ['A', 'sends', subscribe('gossip'), { event: 'channels/subscribe', status: 'success' }],
    [
      'A', 'sends', subscribe('x'),
      { event: 'channels/subscribe', status: 'failure', error: 'Could not subscribe to "x"' }
    ],
    [
      'A', 'sends', subscribe('gossip', { ref: null }),
      { event: 'channels/subscribe', ref: null, status: 'success' }
    ],
    ['time', 'advances', 299_999],
    ['A', 'sends', subscribe('gossip'), { event: 'channels/subscribe', status: 'success' }],
    ['time', 'advances', 1],
    ['A', 'sends', subscribe('gossip')], ['A', 'getsNothing']
  ]
}

/** Requests that reach no handler, or fail in one. */
export const MALFORMED: Table = {
  'text that is not JSON gets the status "unknown", before and after authentication': [
    { A: null, B: {} },
    ...each(['{', '', 'hello', '{"event":"heartbeat",}', '{"__proto__":{}}'], (text) =>
      [['A B', 'sends', text, UNKNOWN]])
  ],
  'after authentication, unknown events and JSON without an event get the status "unknown"': [
    { A: {} },
    ...each([
      { event: 'nothing', ref: 1 }, { ref: 1 }, {}, [], 5, null, 'text', true,
      [HEARTBEAT], { event: 5, ref: 1 }, { event: null }, { event: 'toString', ref: 1 },
      { event: 'channels/broadcast', payload: {} }, { event: 'restart', payload: { downtime: 1 } },
      { event: 'tick' }
    ], (message) => [['A', 'sends', JSON.stringify(message), UNKNOWN]])
  ],
  'a second authenticate gets the status "unknown"': [{ A: {} },
    ['A', 'sends', authenticate({ supports }, { ref: 1 }), UNKNOWN],
    ['A', 'sends', { event: 'authenticate', ref: 1 }, UNKNOWN]
  ],
  'before authentication everything else fails with "unauthenticated"': [{ A: null },
    ...each([
      HEARTBEAT, { event: 'nothing', ref: 1 }, subscribe('gossip', { ref: 1 }),
      subscribe(5, { ref: 1 }), {}, [], 5, null, 'text', { event: ['authenticate'] }
    ], (message) =>
      [['A', 'sends', JSON.stringify(message), { status: 'failure', error: 'unauthenticated' }]])
  ],
  'authenticate without a payload is answered only with a ref, and the socket stays open': [
    { A: null },
    ['A', 'sends', { event: 'authenticate' }], ['A', 'getsNothing'],
    [
      'A', 'sends', { event: 'authenticate', ref: null },
      { event: 'authenticate', ref: null, status: 'failure', error: ERROR }
    ],
    ...enters('A', { supports })
  ],
  'a request without its payload fails, and is not answered without a ref': [
    { A: { supports: ['channels', 'players'] } },
    ...each([
      'channels/subscribe', 'channels/unsubscribe', 'channels/send', 'players/sign-in',
      'players/sign-out'
    ], (event) => [['A', event, undefined, ERROR], ['A', 'sends', { event }], ['A', 'getsNothing']])
  ],
  'players/sign-in and players/sign-out fail without a name': [
    { A: { supports: ['channels', 'players'] } },
    ...each(['players/sign-in', 'players/sign-out'], (event) =>
      [['A', event, {}, ERROR], ['A', 'sends', { event, payload: {} }], ['A', 'getsNothing']])
  ],
  'a payload or field of the wrong type fails, and the socket stays open': [
    { A: { supports: ['channels', 'players', 'games', 'achievements'] } },
    ...each(Object.entries({
      'channels/subscribe': ['text', 5, null, [], { channel: 5 }, { channel: {} }],
      'channels/unsubscribe': ['text', { channel: [] }],
      'channels/send': [
        'text', { channel: 5 }, { channel: 'gossip', message: 5 }, { name: null }, { message: {} }
      ],
      'players/sign-in': [
        'text', null, { name: 5 }, { name: null }, { name: ['a'] }, { name: 'n'.repeat(257) }
      ],
      'players/sign-out': [[], { name: {} }],
      'players/status': ['text', 5, { game: 5 }, { game: [] }],
      'games/status': ['text', { game: {} }],
      'achievements/create': ['text', 5, []]
    }), ([event, payloads]) => each<unknown>(payloads, (payload) => [['A', event, payload, ERROR]]))
  ],
  'authenticate with a field of the wrong type fails, and can be sent again': [{ A: null },
    ...each([
      ...['text', 5, null].map((payload) => ({ event: 'authenticate', payload })),
      authenticate({ supports: 'channels' }),
      authenticate({ supports: null }),
      authenticate({ supports, channels: null }),
      authenticate({ supports, players: [5] }),
      authenticate({ supports, channels: Array(257).fill(null) })
    ], (message) =>
      [['A', 'sends', message, { event: 'authenticate', status: 'failure', error: ERROR }]]),
    ...enters('A', { supports })
  ],
  'a heartbeat with an invalid payload is not answered, and the player list stays': [
    { A: { supports: ['channels', 'players'], players: ['Al'] } },
    ...each(['text', { players: 'x' }, { players: [5] }], (payload) =>
      [['A', 'sends', { event: 'heartbeat', payload, ref: 1 }], ['A', 'getsNothing']]),
    ['A', 'players/status', { game: '@A' }, { payload: { game: '@A', players: ['Al'] } }]
  ]
}

/** The payloads of an authentication that fails, by its error. */
const REFUSED: Readonly<Record<string, Readonly<Record<string, object>>>> = {
  'invalid credentials': {
    'no id': { client_secret: '@A.secret', supports },
    'no secret': { client_id: '@A.id', supports },
    'an id that is not a UUID': { ...CREDENTIALS, client_id: 'me', supports },
    'an id that is not a text': { ...CREDENTIALS, client_id: 5, supports },
    'a secret that is null': { ...CREDENTIALS, client_secret: null, supports },
    'an unknown id': {
      ...CREDENTIALS, client_id: '00000000-0000-4000-8000-000000000000', supports
    },
    'the secret of another game': { ...CREDENTIALS, client_secret: '@B.secret', supports },
    'the id of another game, and no flags': { ...CREDENTIALS, client_id: '@B.id' }
  },
  'missing supports': {
    'no flags': CREDENTIALS, 'an empty list': { ...CREDENTIALS, supports: [] }
  },
  'must support channels': {
    'no "channels", and an unknown flag': { ...CREDENTIALS, supports: ['players', 'what'] }
  },
  'includes unknown supports': {
    'an unknown flag': { ...CREDENTIALS, supports: ['channels', 'what'] },
    'a flag that is not a text': { ...CREDENTIALS, supports: ['channels', 5] }
  }
}

export const AUTHENTICATION: Table = {
  'the answer has no ref, and is followed by an error for each invalid channel and a heartbeat': [
    { A: null },
    ['A', 'sends', authenticate(
      { supports, channels: ['gossip', 'no', 'ALL', null, 'gossip', 'far-too-long-a-name'] },
      { ref: 'r' }
    ), SUCCESS],
    ...each(['no', 'ALL', '', 'far-too-long-a-name'], (name) => [['A', 'receives', {
      event: 'channels/subscribe', status: 'failure', error: `Could not subscribe to '${name}'`
    }]]),
    ['A', 'receives', HEARTBEAT], ['A', 'getsNothing']
  ],
  'credentials are accepted in any case, and the five flags are known': [{ A: null },
    ...enters('A', {
      client_id: '@A.ID',
      client_secret: '@A.SECRET',
      supports: ['channels', 'players', 'tells', 'games', 'achievements'],
      version: '9.9.9',
      user_agent: null
    })
  ],
  ...Object.fromEntries(Object.entries(REFUSED).flatMap(([error, payloads]) =>
    Object.entries(payloads).map(([name, payload]) => [
      `authenticate fails with "${error}": ${name}`, [{ A: null }, [
        'A', 'sends', { event: 'authenticate', payload, ref: 'r' },
        { event: 'authenticate', status: 'failure', error }
      ], ['A', 'isClosed', 4000]]
    ]))),
  'a game may have several sockets, and each gets the messages of its channels': [
    { A: GOSSIP, A2: GOSSIP, B: GOSSIP },
    ['B', 'channels/send', { channel: 'gossip', name: 'n', message: 'm' }],
    [
      'A A2', 'isNotified', 'channels/broadcast',
      { channel: 'gossip', game: '@B', name: 'n', message: 'm' }
    ]
  ],
  'a game with hidden players does not get the flag "tells"': [
    { P: { supports: ['channels', 'tells', 'games'] } },
    ['P', 'tells/send', {}, 'missing support for "tells"'],
    ['P', 'games/status', { game: '@P' }, {
      status: 'success',
      payload: {
        game: '@P',
        display_name: 'The game @P',
        supports: ['channels', 'games'],
        channels: [],
        player_online_count: 0
      }
    }]
  ]
}

const OVER = 'rate limit exceeded'
const FRAMES = { status: 'failure', error: OVER }
const beat: Step = ['A', 'sends', HEARTBEAT]
const beatOver: Step = ['A', 'sends', HEARTBEAT, FRAMES]
const send: Step = ['A', 'channels/send', { channel: 'gossip' }]
const sendOver: Step = ['A', 'channels/send', { channel: 'gossip' }, OVER]
const heard: Step = [
  'B', 'isNotified', 'channels/broadcast', { channel: 'gossip', game: '@A', name: '', message: '' }
]
const invalid = joins('A', 'x', 'Could not subscribe to "x"')
const FIVE = ['ch-a', 'ch-b', 'ch-c', 'ch-d', 'ch-e']

const abuses = (event: string, channel: string, ref?: number): Step[] => [
  ['A', 'sends', { event, ref, payload: { channel } }, {
    event: 'authenticate', status: 'failure', error: 'disconnected due to rate limit abuse'
  }],
  ['A', 'isClosed', 4000]
]

export const LIMITS: Table = {
  '100 frames are accepted; the next ten fail without event and ref, the last closes the socket': [
    { A: null },
    ...enters('A'), ...times(99, beat), ['A', 'getsNothing'],
    ...times(9, ['A', 'sends', { event: 'games/status', ref: 1, payload: { game: '@A' } }, FRAMES]),
    ['A', 'sends', HEARTBEAT, { status: 'failure', error: 'rate limit exceeded, goodbye' }],
    ['A', 'isClosed', 4000]
  ],
  'frames before authentication and unknown frames count, and frames that are not JSON do not': [
    { A: null },
    ...times(150, ['A', 'sends', '{', UNKNOWN]),
    ...times(50, ['A', 'sends', '5', { status: 'failure', error: 'unauthenticated' }]),
    ...enters('A'),
    ...times(49, ['A', 'sends', { event: 'nothing' }, UNKNOWN]),
    ['A', 'sends', { event: 'nothing' }, FRAMES]
  ],
  'the frame limit recovers by 20 for each whole second since the previous frame': [{ A: null },
    ...enters('A'), ...times(99, beat),
    ['time', 'advances', 999], beatOver,
    ['time', 'advances', 999], beatOver,
    ['time', 'advances', 1999], ...times(20, beat), ['A', 'getsNothing'], beatOver,
    ['time', 'advances', 3000], ...times(60, beat), ['A', 'getsNothing'], beatOver
  ],
  'ten messages on a channel are accepted; the next ten fail, and the last closes the socket': [
    { A: GOSSIP, B: GOSSIP },
    ...times(10, send), ...times(10, heard), ...times(9, sendOver), ['B', 'getsNothing'],
    ...abuses('channels/send', 'gossip', 1)
  ],
  'the message limit recovers by two a second; channels without a subscription do not count': [
    { A: GOSSIP },
    ...times(20, ['A', 'channels/send', { channel: 'other' }]), ...times(10, send), sendOver,
    ['time', 'advances', 999], sendOver,
    ['time', 'advances', 1000], send, send, sendOver,
    ['time', 'advances', 60_000], ...times(10, send), sendOver
  ],
  'messages over the limit without a ref are not answered, until the socket is closed': [
    { A: GOSSIP, B: GOSSIP },
    ...times(19, ['A', 'sends', { event: 'channels/send', payload: { channel: 'gossip' } }]),
    ['A', 'getsNothing'],
    ...abuses('channels/send', 'gossip'), ...times(10, heard), ['B', 'getsNothing']
  ],
  'five new channels are accepted, and one more a second; repeated subscriptions do not count': [
    { A: GOSSIP },
    ...times(20, joins('A', 'gossip')), ...FIVE.map((channel) => joins('A', channel)),
    joins('A', 'ch-f', OVER), ['time', 'advances', 2000], joins('A', 'ch-g'), joins('A', 'ch-h'),
    ...times(8, joins('A', 'ch-i', OVER)), ...abuses('channels/subscribe', 'ch-i', 1)
  ],
  'invalid channel names and repeated subscriptions do not count, also over the limit': [
    { A: GOSSIP },
    ...times(6, invalid, joins('A', 'gossip')), ...FIVE.map((channel) => joins('A', channel)),
    joins('A', 'ch-f', OVER), ...times(12, invalid, joins('A', 'ch-a')), joins('A', 'ch-f', OVER)
  ],
  'five channels can be unsubscribed, and one more a second; other channels do not count': [
    { A: { channels: [...FIVE, 'ch-f', 'ch-g', 'ch-h', 'ch-i'] } },
    ...times(20, quits('A', 'other')), ...FIVE.map((channel) => quits('A', channel)),
    quits('A', 'ch-f', OVER), ['time', 'advances', 1000], quits('A', 'ch-f'),
    ...times(8, quits('A', 'ch-g', OVER)), ...abuses('channels/unsubscribe', 'ch-g', 1)
  ]
}
