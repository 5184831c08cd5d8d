import {
  begun, BINARY, close, fragments, frame, hex, MIB, packet, part, PING, TEXT, text, xs
} from './bytes.ts'
import { cases } from './case.ts'
import { open } from './peer.ts'

/** Invalid UTF-8 sequences (RFC 3629 §3 and §4). */
const INVALID = Object.entries({
  'a lone continuation byte': ['80', 'bf', '61 80 bf', 'e2 82 ac ac'],
  'an overlong form': ['c0 80', 'c1 bf', 'e0 80 af', 'e0 9f bf', 'f0 80 80 80', 'f0 8f bf bf'],
  'a surrogate': ['ed a0 80', 'ed bf bf', 'ed a0 bd ed b8 80'],
  'more than U+10FFFF': ['f4 90 80 80', 'f5 80 80 80', 'f8 88 80 80 80', 'fc 84 80 80 80 80'],
  'a byte that UTF-8 does not have': ['fe', 'ff', 'fe ff 00 61', '67 72 fc df 65'],
  'a character cut off': ['c3', 'e2 82', 'f0 9f 98', 'e2 82 61', 'f0 9f 98 c3 a4']
})

/** The first and last characters of some lengths, and a byte order mark. */
const VALID = ['00', 'df bf', 'ef bf bf', 'f4 8f bf bf', 'ed 9f bf', 'ef bb bf 61']

const SPLIT: ReadonlyArray<readonly [name: string, parts: readonly string[]]> = [
  ['a surrogate split over fragments', ['ed', 'a0', '80']],
  ['an overlong slash split over fragments', ['c0', 'af']],
  ['U+110000 split over fragments', ['f4', '90 80 80']],
  ['a euro sign cut at the end of the last fragment', ['61', 'e2 82']],
  ['a euro sign split by a letter in a fragment of its own', ['e2', '61', '82 ac']],
  ['FF in the second of three fragments', ['61', 'ff', '62']],
  ['a lone continuation byte in an otherwise empty message', ['', '80', '']]
]

const WHOLE = 'RFC 6455 §5.6: only the whole message must be valid'

export const texts = cases({
  'close 1007, TCP ends': [
    ...INVALID.flatMap(([name, list]) => list.map((bytes) =>
      [
        `a text message with ${name}: ${bytes}`, text(hex(bytes)), 'RFC 6455 §8.1, RFC 3629 §3'
      ] as const)),
    ...SPLIT.map(([name, parts]) =>
      [name, fragments(TEXT, ...parts.map(hex)), 'RFC 6455 §8.1: at the end, or before'] as const),
    ...INVALID.map(([name, [bytes = '']]) =>
      [`a close whose reason has ${name}`, close(1000, hex(bytes)), 'RFC 6455 §5.5.1'] as const),
    ['FF after 1 MiB minus one byte', text(packet(xs(MIB - 1), hex('ff'))), 'RFC 6455 §8.1']
  ],
  'echo "good", close 1007, TCP ends': [
    [
      'a good text message, and one of FF after it',
      packet(text('good'), text(hex('ff'))), 'RFC 6455 §8.1'
    ]
  ],
  ...Object.fromEntries(VALID.map((bytes) => [
    `echo ${JSON.stringify(hex(bytes).toString())}, TCP stays open`,
    [[`a text message of the bytes ${bytes}`, text(hex(bytes)), 'RFC 3629 §3: valid']]
  ])),
  'echo "0xfffe", TCP stays open': [
    [
      'a binary message with FF and FE',
      frame(BINARY, hex('ff fe')), 'RFC 6455 §5.6: bytes of any kind'
    ]
  ],
  'echo "€", TCP stays open': [
    ['a euro sign split over fragments', fragments(TEXT, ...['e2', '82', 'ac'].map(hex)), WHOLE]
  ],
  'echo "😀", a pong, TCP stays open': [[
    'a ping within an emoji', packet(begun(hex('f0 9f')), frame(PING), part(hex('98 80'), true)),
    'RFC 6455 §5.4, §5.6'
  ]],
  'close 1000, TCP ends': [
    ['a close whose reason is an emoji', close(1000, '😀'), 'RFC 6455 §5.5.1']
  ]
}, { first: open })
