import {
  begun, fragments, frame, hex, MIB, noise, packet, part, PING, TEXT, text, times, xs
} from './bytes.ts'
import { cases, type Case } from './case.ts'
import { ask, drip, fin, flood, handshake, open, untilEchoes, type Step } from './peer.ts'

const KEY = 'dGhlIHNhbXBsZSBub25jZQ=='
const NOTHING_LOST = 'bytes after the head are not lost'
const END = `Sec-WebSocket-Key: ${KEY}\r\n\r\n`
const GOOD =
  'Host: 127.0.0.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n'

const withKey = (key: string): Step => ask({ 'Sec-WebSocket-Key': key })
const withVersion = (...versions: string[]): Step => ask({ 'Sec-WebSocket-Version': versions })
const EXTENSIONS = 'Sec-WebSocket-Extensions'
/** Sends the handshake and these frames in one packet. */
const behind = (...frames: Uint8Array[]): Step => ask({}, undefined, packet(...frames))
const withHeader = (line: string): string => `GET PATH HTTP/1.1\r\n${GOOD}${line}\r\n${END}`

const good = cases({
  'echo "hello", TCP stays open': [
    ['a good handshake and a message', [open, text('hello')], 'RFC 6455 §4.2.2: the control case'],
    ['packets of one byte', [drip(handshake()), text('hello')], 'TCP does not preserve packets'],
    ['an empty line before the request', ['\r\n', ask(), text('hello')], 'RFC 9112 §2.2: ignored'],
    ...([
      ['header names and tokens in odd case', {
        Upgrade: undefined, uPGRADE: 'WebSocket', Connection: undefined, CONNECTION: 'a, UPGRADE'
      }, 'RFC 6455 §4.2.1: case does not matter'],
      [
        'a list with an empty item',
        { 'Sec-WebSocket-Protocol': 'a,,b' }, 'RFC 9110 §5.6.1.2: ignored'
      ],
      ['deflate when it is disabled', { [EXTENSIONS]: 'permessage-deflate' }, 'RFC 6455 §9.1'],
      ['malformed extensions when none is enabled', { [EXTENSIONS]: ';;,=,"' }, 'it is not read']
    ] as const).map(([name, headers, why]) => [name, [ask(headers), text('hello')], why] as const)
  ],
  'echo "1", echo "2", echo "3", TCP stays open': [
    [
      'three text messages after the handshake',
      behind(text('1'), text('2'), text('3')), NOTHING_LOST
    ]
  ]
})

/** Requests that must be rejected with an HTTP error, after which the socket is closed. */
export const refusals: readonly Case[] = cases({
  '400, TCP ends': [
    ['no Host', ask({ Host: undefined }), 'RFC 6455 §4.2.1, 2'],
    ['two Hosts', ask({ Host: ['127.0.0.1', 'elsewhere.example'] }), 'RFC 9112 §3.2: one only'],
    ['no key', ask({ 'Sec-WebSocket-Key': undefined }), 'RFC 6455 §4.2.1, 5'],
    ['an empty key', withKey(''), 'RFC 6455 §4.2.1, 5'],
    ...[15, 17, 18].map((bytes) => [
      `a key of ${bytes} bytes`, withKey(Buffer.alloc(bytes).toString('base64')), 'RFC 6455 §4.1, 7'
    ] as const),
    ['a key that is not base64', withKey('!!!!!!!!!!!!!!!!!!!!!!=='), 'RFC 6455 §4.2.1, 5'],
    ['a key in base64url', withKey('-_-_-_-_-_-_-_-_-_-_-w=='), 'RFC 4648 §4, not §5'],
    ['two keys', ask({ 'Sec-WebSocket-Key': [KEY, KEY] }), 'RFC 6455 §11.3.1: once only'],
    ['HTTP/1.0', ask({}, 'GET PATH HTTP/1.0'), 'RFC 6455 §4.2.1, 1'],
    ['a subprotocol twice', ask({ 'Sec-WebSocket-Protocol': 'a, a' }), 'RFC 6455 §4.1, 10'],
    ['a body with a length', [ask({ 'Content-Length': '5' }), 'hello'], 'it would be frames'],
    ['a chunked body', [ask({ 'Transfer-Encoding': 'chunked' }), '1\r\nh\r\n'], 'they are frames']
  ],
  '426, TCP ends': [
    ['no version', ask({ 'Sec-WebSocket-Version': undefined }), 'RFC 6455 §4.4'],
    ['version 8', withVersion('8'), 'RFC 6455 §4.4: a draft of 2011'],
    ['version 14', withVersion('14'), 'RFC 6455 §4.4'],
    ['version 13.0', withVersion('13.0'), 'RFC 6455 §11.3.5: a number without point'],
    ['version 013', withVersion('013'), 'RFC 6455 §4.1: no leading zeros'],
    ['version 13 twice', withVersion('13', '13'), 'RFC 6455 §11.3.5: once only']
  ],
  '403, TCP ends': [
    ['the Origin of another site', ask({ Origin: 'https://evil.example' }), 'CWE-1385'],
    ['the Origin null', ask({ Origin: 'null' }), 'RFC 6454 §6.2: a sandboxed page'],
    ['two Origins', ask({ Origin: ['http://127.0.0.1', 'http://evil.example'] }), 'CWE-1385']
  ]
})

const plain = cases({
  '426, TCP ends': [
    ['a request without version', 'GET PATH\r\n\r\n', 'HTTP/0.9: a FIN ends the response']
  ],
  '426, TCP stays open': ([
    ['no Upgrade', { Upgrade: undefined }],
    ['no Connection', { Connection: undefined }],
    ['Connection without its token', { Connection: 'keep-alive' }],
    ['an upgrade to h2c', { Upgrade: 'h2c' }]
  ] as const).map(([name, headers]) =>
    [name, ask(headers), 'RFC 9110 §15.5.22: plain HTTP, which may continue'] as const),
  '404, TCP stays open': [
    ['a POST', ask({ 'Content-Length': '0' }, 'POST PATH HTTP/1.1'), 'there is no such route']
  ],
  '404, TCP ends': [['an unknown path', ask({}, 'GET /nowhere HTTP/1.1'), 'answered, and closed']]
})

const FOLDED = 'Sec-WebSocket-Key: dGhlIHNhbXBs\r\n ZSBub25jZQ==\r\n\r\n'
const LINES_OF_LF = `GET PATH HTTP/1.1\r\n${GOOD}${END}`.replaceAll('\r\n', '\n')
const UMLAUT = Buffer.from(withHeader('X-\xc4: b').replace('PATH', '/x'), 'latin1')
const SMUGGLING = 'RFC 9112 §6: request smuggling'
const MANY = Object.fromEntries(Array.from({ length: 1000 }, (_, i) => [`X-${i}`, 'a'.repeat(16)]))

const malformed = cases({
  '400, TCP ends': [
    ['a folded header', `GET PATH HTTP/1.1\r\n${GOOD}${FOLDED}`, 'RFC 9112 §5.2: rejected'],
    ['a space before the colon', withHeader('X-A : b'), 'RFC 9112 §5.1: 400'],
    ['a header without colon', withHeader('nonsense'), 'RFC 9112 §5'],
    ['a NUL in a header', withHeader('X-A: b\0c'), 'RFC 9110 §5.5'],
    ['a lone CR in a header', withHeader('X-A: b\rc'), 'RFC 9112 §2.2'],
    ['an umlaut in a header name', UMLAUT, 'RFC 9110 §5.1'],
    ['lines that end with LF alone', LINES_OF_LF, 'RFC 9112 §2.2; Node requires both'],
    ['a length, chunks', ask({ 'Content-Length': '5', 'Transfer-Encoding': 'chunked' }), SMUGGLING],
    ['two different Content-Lengths', ask({ 'Content-Length': ['5', '6'] }), SMUGGLING],
    ['a method in lower case', ask({}, 'get PATH HTTP/1.1'), 'RFC 9110 §9.1: case matters'],
    ['HTTP/9.9', ask({}, 'GET PATH HTTP/9.9'), 'RFC 9112 §2.3'],
    ['half an escape in the URL', ask({}, 'GET PATH%2 HTTP/1.1'), 'RFC 3986 §2.1'],
    ['HTTP/2 without negotiation', 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', 'RFC 9113 §3.4'],
    [
      'a TLS hello on a plain port', hex('16 03 01 00 a5 01 00 00 a1 03 03 00 00 00 00'), 'not HTTP'
    ],
    ['noise instead of a head', noise(512, 1), 'not HTTP'],
    ['half a head, and a FIN', [`GET PATH HTTP/1.1\r\n${GOOD}`, fin], 'RFC 9112 §8']
  ],
  '431, TCP ends': ([
    ['a header of 20 KiB', ask({ 'X-A': 'a'.repeat(20_480) })],
    ['a thousand headers', ask(MANY)],
    ['a URL of 20 KiB', ask({}, `GET PATH?${'a'.repeat(20_480)} HTTP/1.1`)]
  ] as const).map(([name, send]) => [name, send, 'RFC 6585 §5; Node accepts 16 KiB'] as const),
  'nothing, TCP ends': [
    ['a CONNECT', ask({}, 'CONNECT 127.0.0.1:25 HTTP/1.1'), 'RFC 9110 §9.3.6: this is not a proxy'],
    ['no byte, and a FIN', fin, 'a port scan']
  ]
})

const halves = fragments(TEXT, 'first half ', 'second')
const [first, second] = [halves.subarray(0, 19), halves.subarray(19)]

const pipelined = cases({
  'close 1002, TCP ends': [
    ['a handshake and a second one after it', [ask(), ask()], 'frames follow: G is FIN 0, RSV1'],
    ['a handshake and noise after it', behind(hex('ff'), noise(4096, 2)), 'RFC 6455 §5.2'],
    ['noise in a slow hook', behind(hex('ff'), noise(MIB, 3)), 'RFC 6455 §5.2', { to: 'slow' }]
  ],
  '426, 101, echo "hello", TCP stays open': [
    ['an upgrade after a GET', [ask({ Upgrade: undefined }), ask(), text('hello')], 'in order']
  ],
  '426, TCP ends': [
    ['a good upgrade after a bad one', [withVersion('8'), ask(), text('hello')], 'TCP must end']
  ],
  'echo "ab", a pong, TCP stays open': [
    [
      'fragments and a ping in a slow hook', behind(begun('a'), frame(PING), part('b', true)),
      NOTHING_LOST, { to: 'slow' }
    ]
  ],
  [`1025 echoes (${8 * MIB + 5} bytes), TCP stays open`]: [[
    '8 MiB of messages after the head while a hook is slow',
    [behind(text('first')), flood(times(8, text(xs(8192))), 128), untilEchoes(1025)],
    'nothing is lost; TCP applies backpressure',
    { to: 'slow', alone: true }
  ]],
  '503, TCP ends': [
    ['a hook that never finishes', ask(), 'upgradeTimeoutMs', { to: 'stuck' }],
    ['a stuck hook, and a FIN', [ask(), fin], 'half-open TCP is answered', { to: 'stuck' }]
  ],
  'echo "first half second", TCP stays open': [
    ['half a text message after the handshake', [behind(first), second], NOTHING_LOST]
  ]
})

export const handshakes = [...good, ...refusals, ...plain, ...malformed, ...pipelined]
