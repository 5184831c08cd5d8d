import { begun, close, frame, hex, MIB, PING, text, xs } from './bytes.ts'
import { cases, SERVED, type Endpoint } from './case.ts'
import { ask, stopReading, fin, open, reset, untilClose, untilEchoes, type Step } from './peer.ts'

const long = text(Buffer.alloc(300))
const TOO_BIG = text(xs(MIB + 1))
const DRAFT = ask({ 'Sec-WebSocket-Version': '8' })

const RESETS: ReadonlyArray<readonly [when: string, send: readonly Step[], to?: Endpoint]> = [
  ['before a byte was sent', []],
  ['within the request line', ['GET /w']],
  ['within the head', ['GET PATH HTTP/1.1\r\nHost: a\r\nUpgrade: webs']],
  ['right after the handshake', [ask()]],
  ['right after a rejected handshake', [DRAFT]],
  ['while a hook is slow', [ask()], 'slow'],
  ['while a hook is slow, with messages sent', [ask({}, undefined, text('hello'))], 'slow'],
  ['while a hook never finishes', [ask()], 'stuck'],
  ['while the connection is open', [open]],
  ['within a frame header', [open, long.subarray(0, 3)]],
  ['within a payload', [open, long.subarray(0, 100)]],
  ['between two fragments', [open, begun('a')]],
  ['right after a message', [open, text('hello')]],
  ['after a ping', [open, frame(PING, 'p')]],
  ['with 1 MiB of output unread', [open, stopReading, text(xs(MIB))]],
  ['while a message is inflated', [open, text(hex('4bcc4a04'), { rsv: 4 })], 'deflate'],
  ['right after its close frame', [open, close(1000)]],
  ['when both close frames were exchanged', [open, close(1000), untilClose]],
  ['right after a bad frame', [open, frame(3)]],
  ['while the server waits for its close frame', [open, TOO_BIG, untilClose], 'deflate']
]

const resets = cases({
  [SERVED]: RESETS.map(([name, send, to = 'echo']) => [
    `a reset ${name}`, [...send, reset], 'other connections are not affected', { to }
  ])
})

const NO_FRAME = 'RFC 6455 §7.1.5: 1006; no close frame is sent'
const halfOpen = cases({
  '101, TCP ends': [
    ['a FIN while the connection is open', [open, fin], NO_FRAME],
    ['a FIN within a frame', [open, long.subarray(0, 8), fin], NO_FRAME],
    ['a FIN between two fragments', [open, begun('a'), fin], NO_FRAME]
  ],
  'echo "hello", TCP ends': [
    ['a FIN after a message', [open, text('hello'), untilEchoes(1), fin], NO_FRAME]
  ]
})

const silent = cases({
  'a ping, TCP ends': [
    ['a peer that is silent, to pings too', open, 'the heartbeat: TCP ends without a close frame'],
    ['silence within a frame', [open, long.subarray(0, 8)], 'the heartbeat: no answer to a ping'],
    ['silence within a close frame', [open, close(1000).subarray(0, 7)], 'the heartbeat']
  ]
}, { to: 'hasty' })

const LIMIT = 'TCP ends after closeTimeoutMs'
const DEFAULT = 'closeTimeoutMs is 5 s'

/** The peer holds its side of TCP open. */
const unfinished = cases({
  '426, TCP ends': [['a rejected handshake, and TCP held open', DRAFT, LIMIT, { to: 'hasty' }]],
  '503, TCP ends': [['a stuck hook, and TCP held open', ask(), LIMIT, { to: 'stuck' }]],
  'close 1002, TCP ends': [
    ['a bad frame, and TCP held open', [open, frame(3)], LIMIT, { to: 'hasty' }],
    ['a bad frame, and TCP held open, with the default time limits', [open, frame(3)], DEFAULT]
  ],
  'close 1000, TCP ends': [
    ['a close frame, and TCP held open', [open, close(1000)], LIMIT, { to: 'hasty' }],
    ['a close frame, and TCP held open, with the default time limits', [open, close(1000)], DEFAULT]
  ]
}, { habit: 'holds' })

const stubborn = cases({
  'close 1009, TCP ends': [
    ['a close frame that is never answered', [open, TOO_BIG, untilClose], LIMIT],
    [
      'a close frame answered with a text message',
      [open, TOO_BIG, untilClose, text('late')], 'not handled'
    ]
  ]
}, { to: 'deflate', habit: 'stubborn' })

export const endings = [...resets, ...halfOpen, ...silent, ...unfinished, ...stubborn]
