import {
  begun, BINARY, close, CLOSE, CONTINUATION, fragments, frame, hex, MIB, noise, packet, part, PING,
  PONG, TEXT, text, xs
} from './bytes.ts'
import { cases } from './case.ts'
import { drip, fin, open, untilEchoes } from './peer.ts'

const announced = (length: bigint, opcode = TEXT): Buffer => frame(opcode, '', { length })
const unmasked = (opcode: number): Buffer => frame(opcode, '', { masked: false })
const NO_EXTENSION = 'RFC 6455 §5.2: no extension was negotiated'
const SHORTEST = 'RFC 6455 §5.2 requires the shortest encoding; ws accepts it'

const invalid = cases({
  'close 1002, TCP ends': [
    [
      'an unmasked text message',
      text('hello', { masked: false }), 'RFC 6455 §5.1: the server must close'
    ],
    ['an unmasked ping', unmasked(PING), 'RFC 6455 §5.1'],
    ['an unmasked close', unmasked(CLOSE), 'RFC 6455 §5.1'],
    ['an unmasked continuation', packet(begun('a'), unmasked(CONTINUATION)), 'RFC 6455 §5.1'],
    ...[1, 2, 3, 4, 5, 6, 7].map((rsv) => {
      const name = `a text message with reserved bits ${rsv.toString(2).padStart(3, '0')}`
      return [name, text('hello', { rsv }), NO_EXTENSION] as const
    }),
    ['a ping with RSV1', frame(PING, '', { rsv: 4 }), 'RFC 6455 §5.2'],
    ['a close with RSV3', frame(CLOSE, '', { rsv: 1 }), 'RFC 6455 §5.2'],
    ...[3, 4, 5, 6, 7, 11, 12, 13, 14, 15].map((opcode) =>
      [`the reserved opcode ${opcode}`, frame(opcode, 'hello'), 'RFC 6455 §5.2'] as const),
    ['a fragmented ping', begun('p', PING), 'RFC 6455 §5.5: control frames cannot be fragmented'],
    ['a fragmented pong', begun('p', PONG), 'RFC 6455 §5.5'],
    ['a fragmented close', begun('', CLOSE), 'RFC 6455 §5.5'],
    ['a ping of 126 bytes', frame(PING, xs(126)), 'RFC 6455 §5.5: 125 at most'],
    ['a pong of 126 bytes', frame(PONG, xs(126)), 'RFC 6455 §5.5'],
    ['a ping that announces 2^63-1 bytes', announced(2n ** 63n - 1n, PING), 'RFC 6455 §5.5'],
    ['a ping with a length of 16 bits', frame(PING, 'p', { lengthBits: 16 }), 'RFC 6455 §5.5'],
    ['a lone continuation', part('b', true), 'RFC 6455 §5.4'],
    ['a lone continuation that is not the last', part('b'), 'RFC 6455 §5.4'],
    ['an empty lone continuation', part('', true), 'RFC 6455 §5.4'],
    [
      'a text message within a fragmented text message',
      packet(begun('a'), text('b')), 'RFC 6455 §5.4'
    ],
    [
      'a binary message within a fragmented text message',
      packet(begun('a'), frame(BINARY, 'b')), 'RFC 6455 §5.4'
    ],
    [
      'a text message started within a binary message',
      packet(begun('a', BINARY), begun('b')), 'RFC 6455 §5.4'
    ],
    ['noise', packet(hex('f3'), noise(4096, 4)), 'RFC 6455 §5.2'],
    ['an HTTP request', 'GET / HTTP/1.1\r\nHost: a\r\n\r\n', 'RFC 6455 §5.2: G has RSV1'],
    ['a TLS hello', hex('16 03 01 00 a5 01 00 00 a1 03 03'), 'RFC 6455 §5.2: opcode 6, unmasked'],
    [
      'good text messages after a bad frame',
      packet(frame(3), text('late')), 'RFC 6455 §7.1.7: not read'
    ],
    ['a close of one byte', frame(CLOSE, 'x'), 'RFC 6455 §5.5.1: a close code has two bytes'],
    ...[0, 1, 999, 1004, 1005, 1006, 1015, 1016, 1100, 2000, 2999, 5000, 65_535].map((code) =>
      [`a close with the code ${code}`, close(code), 'RFC 6455 §7.4: never on the wire'] as const),
    ['a close with a reason of 124 bytes', close(1000, xs(124)), 'RFC 6455 §5.5: 125 at most']
  ],
  'echo "ab", close 1002, TCP ends': [
    [
      'a text message, a lone continuation',
      [fragments(TEXT, 'a', 'b'), part('c', true)], 'RFC 6455 §5.4'
    ]
  ],
  'echo "good", close 1002, TCP ends': [
    [
      'a text message, then an unmasked one',
      packet(text('good'), text('', { masked: false })), 'RFC 6455'
    ]
  ],
  'close 1009, TCP ends': [
    [
      'a text message of 2^64-1 bytes', announced(2n ** 64n - 1n), 'RFC 6455 §5.2: the top bit is 0'
    ],
    ['a text message of 2^63 bytes', announced(2n ** 63n), 'RFC 6455 §5.2; ws says too big'],
    [
      'a text message of 2^63-1 bytes',
      announced(2n ** 63n - 1n), 'maxMessageBytes, before anything is buffered'
    ],
    ['a text message of 2^53 bytes', announced(2n ** 53n), 'not a safe integer in JavaScript'],
    ['a text message of 2^53-1 bytes', announced(2n ** 53n - 1n), 'maxMessageBytes'],
    ['a binary message of 2^32 bytes', announced(2n ** 32n, BINARY), 'maxMessageBytes'],
    ['a binary message of 2^31 bytes', announced(2n ** 31n, BINARY), 'maxMessageBytes'],
    [
      'a text message of 1 MiB and a byte',
      announced(BigInt(MIB + 1)), 'maxMessageBytes, from the header'
    ],
    ['1 MiB and a byte, in two frames', packet(begun('x'), announced(BigInt(MIB), 0)), 'as a whole']
  ]
}, { first: open })

const valid = cases({
  'echo "ab", TCP stays open': [
    [
      'a text message with empty fragments',
      fragments(TEXT, '', 'a', '', 'b', ''), 'RFC 6455 §5.4: allowed'
    ]
  ],
  'echo "", TCP stays open': [
    ['an empty text message', text(''), 'RFC 6455 §5.2: a length of 0'],
    ['no bytes with their length in 64 bits', text('', { lengthBits: 64 }), SHORTEST]
  ],
  'echo "hello", TCP stays open': [
    [
      'an unsolicited pong, and a text message',
      packet(frame(PONG, 'p'), text('hello')), 'RFC 6455 §5.5.3'
    ],
    ['5 bytes with their length in 16 bits', text('hello', { lengthBits: 16 }), SHORTEST],
    ['5 bytes with their length in 64 bits', text('hello', { lengthBits: 64 }), SHORTEST]
  ],
  'echo "(200 bytes)", TCP stays open': [
    ['200 bytes with their length in 64 bits', text(xs(200), { lengthBits: 64 }), SHORTEST]
  ],
  'echo "abc", 2 pongs, TCP stays open': [[
    'pings within a text message', packet(begun('a'), frame(PING), frame(PING), part('bc', true)),
    'RFC 6455 §5.4: control frames may come between'
  ]],
  'echo "hello", echo "world", TCP stays open': [
    [
      'bytes one by one',
      drip(packet(text('hello'), fragments(TEXT, 'w', 'orld'))), 'TCP may split anywhere'
    ]
  ],
  [`echo "(${MIB} bytes)", TCP stays open`]: [
    ['a text message of 1 MiB', [text(xs(MIB)), untilEchoes(1)], 'maxMessageBytes']
  ]
}, { first: open })

const codes = cases(Object.fromEntries(
  [1000, 1001, 1003, 1007, 1011, 1014, 3000, 4999].map((code) => [
    `close ${code}, TCP ends`,
    [[`a close with the code ${code}`, close(code, 'bye'), 'RFC 6455 §5.5.1: echoed']]
  ])
), { first: open })

const closes = cases({
  'close 1005, TCP ends': [['a close without a code', close(), 'RFC 6455 §5.5.1: echoed']],
  'close 1000, TCP ends': [
    ['a close with a reason of 123 bytes', close(1000, xs(123)), 'RFC 6455 §5.5: the maximum'],
    [
      'a close within a text message',
      packet(begun('a'), close(1000)), 'RFC 6455 §5.4: it is dropped'
    ],
    ['frames after a close', packet(close(1000), text('late'), frame(PING)), 'RFC 6455 §5.5.1'],
    ['two closes in one packet', packet(close(1000), close(4000)), 'RFC 6455 §5.5.1: the first'],
    ['a close, and a FIN in its packet', [close(1000), fin], 'RFC 6455 §7.1.1']
  ],
  'echo "early", close 1000, TCP ends': [
    [
      'a text message before a close, in its packet',
      packet(text('early'), close(1000)), 'it is handled'
    ]
  ],
  'close 1001, TCP ends': [
    ['a bad frame after a close', packet(close(1001), frame(3)), 'RFC 6455 §5.5.1: not read']
  ]
}, { first: open })

export const frames = [...invalid, ...valid, ...codes, ...closes]
