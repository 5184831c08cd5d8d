import {
  close, compressed, CONTINUATION, deflated, fragments, frame, hex, MIB, packet, part, PING,
  TEXT, text, times, xs
} from './bytes.ts'
import { cases } from './case.ts'
import { ask, open, untilClose, untilEchoes } from './peer.ts'

const zeros = (mib: number): Buffer => deflated(Buffer.alloc(mib * MIB))
const raw = (digits: string): Buffer => text(hex(digits), { rsv: 4 })
const BOMB = text(zeros(32), { rsv: 4 })
const EXTENSIONS = 'Sec-WebSocket-Extensions'
const BOUND = 'maxMessageBytes counts after inflation'
const ONLY_DATA = 'RFC 7692 §5: data messages only'

/** Fragments that inflate to 1 MiB each. */
const endless = (isEnded: boolean): Buffer[] => Array.from({ length: 8 }, (_, i) => {
  const options = { fin: isEnded && i === 7, rsv: i === 0 ? 4 : 0 }
  return frame(i === 0 ? TEXT : CONTINUATION, packet(zeros(1), hex('00 00 ff ff')), options)
})

function fragmentsOf (payload: Buffer, size: number): Buffer {
  const parts = Array.from({ length: Math.ceil(payload.length / size) }, (_, i) =>
    payload.subarray(i * size, (i + 1) * size))
  const frames = fragments(TEXT, ...parts)
  frames[0] = (frames[0] as number) | 0x40
  return frames
}

const opened = cases({
  'close 1009, TCP ends': [
    ['a bomb: 32 KiB that become 32 MiB', BOMB, BOUND],
    ['a bomb in 41 fragments', fragmentsOf(zeros(32), 800), 'over all fragments'],
    ['8 fragments that become 1 MiB each', [...endless(true), untilClose], BOUND],
    ['20 bombs concurrently', BOMB, 'limited per connection', { peers: 20, alone: true }],
    ['a bomb, then a bomb after it', packet(BOMB, BOMB), 'nothing is inflated after the failure'],
    ['1 MiB and a byte after inflation', compressed(xs(MIB + 1)), BOUND],
    ['1 MiB and a byte, not compressed', text(xs(MIB + 1)), 'maxMessageBytes is the limit'],
    ['2 MiB, compressed', text('', { length: BigInt(2 * MIB), rsv: 4 }), 'from the header alone']
  ],
  '101, TCP stays open': [
    ['a bomb that never ends', endless(false), 'nothing is inflated before the last fragment']
  ],
  [`100 echoes (${100 * MIB} bytes), TCP stays open`]: [[
    '100 messages of 1 KiB that become 1 MiB each',
    Array.from({ length: 100 }, (_, i) => [text(zeros(1), { rsv: 4 }), untilEchoes(i + 1)]).flat(),
    'memory is freed between the messages',
    { alone: true }
  ]],
  [`echo "(${MIB} bytes)", TCP stays open`]: [
    ['1 MiB after inflation', [compressed(xs(MIB)), untilEchoes(1)], 'maxMessageBytes is allowed']
  ],
  'close 1007, TCP ends': [
    ['bytes that are not deflate data', raw('ff ff ff ff'), 'RFC 1951 §3.2.3: block type 3'],
    ['a reference before the beginning', raw('02 01 00 00'), 'RFC 1951 §3.2.3'],
    ['a stored block of another length', raw('00 05 00 00 00 68 65 6c 6c 6f'), 'RFC 1951 §3.2.4'],
    ['too many codes', raw('04 c0 ff ff ff ff ff ff ff ff'), 'RFC 1951 §3.2.7: Huffman table'],
    ['invalid UTF-8, compressed', compressed(hex('61 ed a0 80')), 'RFC 6455 §8.1: after inflation'],
    ['a bad ending', packet(compressed('a', { fin: false }), part(hex('07ffff'), true)), 'RFC 7692']
  ],
  'echo "good", close 1007, TCP ends': [
    ['a good message, and a corrupt one', packet(compressed('good'), raw('ff ff')), 'one by one']
  ],
  'echo "", TCP stays open': [
    ['a compressed message without content', raw(''), 'RFC 7692 §7.2.3.6: no block is empty'],
    ['a compressed message of one empty block', raw('00'), 'RFC 7692 §7.2.3.6']
  ],
  'echo "1", echo "2", echo "3", TCP stays open': [
    [
      'text messages compressed and not',
      packet(compressed('1'), text('2'), compressed('3')), 'RFC 7692 §6'
    ]
  ],
  'echo "hello hello hello", TCP stays open': [
    [
      'a compressed text message in fragments',
      fragmentsOf(deflated('hello hello hello'), 1), 'RFC 7692'
    ]
  ],
  'close 1002, TCP ends': [
    ['RSV1 twice', packet(compressed('a', { fin: false }), frame(0, '', { rsv: 4 })), 'RFC 7692'],
    ['RSV1 on a ping', frame(PING, deflated('p'), { rsv: 4 }), ONLY_DATA],
    ['RSV1 on a close', frame(8, close(1000).subarray(6), { rsv: 4 }), ONLY_DATA],
    ['RSV2 together with RSV1', compressed('hello', { rsv: 6 }), 'RFC 6455 §5.2']
  ],
  'close 1008, TCP ends': [[
    'a bomb of fragments: 17,000 empty ones of a compressed message',
    [packet(text('', { rsv: 4, fin: false }), times(17_000, part(''))), untilClose],
    '16,384 fragments',
    { alone: true }
  ]]
}, { to: 'deflate', first: open })

const offers = cases({
  'close 1002, TCP ends': [
    ['deflate without an offer', [ask({ [EXTENSIONS]: undefined }), compressed('a')], 'RFC 7692 §5']
  ],
  '101, TCP stays open': ([
    ['a window of 99 bits', 'server_max_window_bits=99'],
    ['a window of 7 bits', 'client_max_window_bits=7'],
    ['a parameter that is unknown', 'unheard_of'],
    ['a parameter twice', 'server_no_context_takeover; server_no_context_takeover'],
    ['a value where none belongs', 'server_no_context_takeover=1']
  ] as const).map(([name, parameters]) => [
    `deflate offered with ${name}`,
    ask({ [EXTENSIONS]: `permessage-deflate; ${parameters}` }),
    'RFC 7692 §5, §7.1: such an offer is declined, the handshake continues'
  ] as const),
  '400, TCP ends': [
    ['a malformed offer', ask({ [EXTENSIONS]: 'permessage-deflate;;,="' }), 'RFC 6455 §9.1']
  ]
}, { to: 'deflate' })

export const deflates = [...opened, ...offers]
