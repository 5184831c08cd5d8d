import { begun, BINARY, frame, MIB, part, PING, PONG, text, times, xs } from './bytes.ts'
import { cases, SERVED } from './case.ts'
import {
  ask, flood, open, reset, startReading, stopReading, untilClose, untilEchoes, type Step
} from './peer.ts'

const FRAGMENTS = '16,384 fragments'
const READS_MANY = 'one read holds over 9,000 of them'
const UNREAD =
  'TCP ends after the 1013, which the peer does not read: maxBufferedBytes and one message'
const NOT_KEPT = 'maxMessageBytes, from the header alone'
const ENDED = [part('x', true), untilEchoes(1)]
const FRAGMENTED = times(16_382, part(xs(64)))
const CROWD = { peers: 200 }
const SMALL = { serverGrowsBelowMib: 64 }

const thousands = (count: number, bytes: Uint8Array): Step => flood(times(1000, bytes), count)
/** Sends everything before it reads anything. */
const unread = (...sent: Step[]): Step[] => [open, stopReading, ...sent, startReading, untilClose]
const texts = (bytes: number, count: number): Step => flood(text(xs(bytes)), count)

const sent = cases({
  '100000 pongs, TCP stays open': [
    [
      '100,000 pings',
      [open, thousands(100, frame(PING))], 'RFC 6455 §5.5.3; ws disconnects at 60 pongs'
    ]
  ],
  '…, TCP ends': [
    ['100,000 pings, and no pong read', unread(thousands(100, frame(PING, xs(125)))), 'bounded'],
    ['64 MiB in text messages of 64 KiB, then read', unread(texts(65_535, 1024)), UNREAD, SMALL],
    [
      // The kernel buffers 4 to 10 MiB per connection, so the case sends more than that.
      '9 MiB in text messages of 64 KiB and 983,040 of one byte, then read',
      unread(texts(65_535, 144), flood(times(8192, text('x')), 120)),
      'maxBufferedBytes, also for many small messages',
      SMALL
    ],
    ['32 MiB in text messages of 1 MiB, then read', unread(texts(MIB, 32)), UNREAD, SMALL]
  ],
  'echo "last", TCP stays open': [
    [
      '100,000 pongs',
      [open, thousands(100, frame(PONG)), text('last'), untilEchoes(1)], 'not buffered'
    ]
  ],
  'echo "ax", TCP stays open': [
    [
      '20,000 pongs',
      [open, begun('a'), thousands(20, frame(PONG, xs(125))), ...ENDED], 'not buffered'
    ]
  ],
  'echo "x", TCP stays open': [
    ['16,000 empty fragments', [open, begun(''), thousands(16, part('')), ...ENDED], 'allowed']
  ],
  'close 1008, TCP ends': [
    ['100,000 empty fragments', [open, begun(''), thousands(100, part('')), untilClose], FRAGMENTS],
    ['100,000 bytes in fragments', [open, begun(''), thousands(100, part('x'))], FRAGMENTS]
  ],
  [`echo "(${MIB} bytes)", TCP stays open`]: [
    ['1 MiB in fragments', [open, begun(xs(127)), FRAGMENTED, ...ENDED], 'allowed']
  ],
  '20000 echoes (0 bytes), TCP stays open': [
    ['20,000 empty text messages', [open, thousands(20, text('')), untilEchoes(20_000)], READS_MANY]
  ],
  '20000 echoes (20000 bytes), TCP stays open': [
    [
      '20,000 text messages of one byte',
      [open, thousands(20, text('x')), untilEchoes(20_000)], READS_MANY
    ]
  ],
  '10000 echoes (10000 bytes), TCP stays open': [[
    '10,000 text messages of one byte in the packet of the handshake',
    [ask({}, undefined, times(10_000, text('x'))), untilEchoes(10_000)],
    'bytes after the head are not lost; one read holds many of them'
  ]],
  [`512 echoes (${32 * MIB} bytes), TCP stays open`]: [
    ['32 MiB sent', [open, flood(frame(BINARY, xs(65_536)), 512), untilEchoes(512)], 'not buffered']
  ],
  'close 1009, TCP ends': [
    ['2^53-1 bytes announced', [open, text('', { length: 2n ** 53n - 1n })], NOT_KEPT, CROWD],
    ['1 GiB', [open, frame(BINARY, '', { length: 1n << 30n }), flood(xs(65_536), 1024)], NOT_KEPT]
  ],
  '101, TCP ends': [[
    'text messages of 64 KiB until the socket closes, by a peer that never reads',
    [open, stopReading, texts(65_535, 4096)],
    'closeTimeoutMs, because the peer does not answer the close',
    { to: 'hasty', ...SMALL }
  ]]
}, { alone: true })

const FREED = 'their memory is released'
const crowds = cases({
  [SERVED]: [
    ['200 text messages abandoned midway, of 64 KiB each', [open, begun(xs(65_535)), reset], FREED],
    [
      '200 unfinished text messages of 1 MiB',
      [open, text(xs(10), { length: BigInt(MIB) }), reset], FREED
    ],
    ['500 connections opened and reset', [open, reset], FREED, { peers: 500 }],
    [
      '500 handshakes started and reset',
      ['GET PATH HTTP/1.1\r\nHost:', reset], FREED, { peers: 500 }
    ]
  ],
  '400, TCP ends': [
    ['200 handshakes rejected', ask({ 'Sec-WebSocket-Key': 'bad' }), 'the socket is closed']
  ]
}, { alone: true, ...CROWD })

const pings = cases({
  'echo "last", 50 pongs, TCP stays open': [
    ['50 pings concurrently', [open, times(50, frame(PING, 'p')), text('last')], 'RFC 6455 §5.5.2']
  ]
})

export const floods = [...pings, ...sent, ...crowds]
