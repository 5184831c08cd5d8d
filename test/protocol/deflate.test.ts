import { deflateRawSync } from 'node:zlib'
import t from 'tap'
import * as ws from 'ws'
import { pingFrame } from '../../src/index.ts'
import {
  deflateMessage, inflateMessage, negotiateDeflate
} from '../../src/server/protocol/deflate.ts'
import { connect } from '../helpers/client.ts'
import { FUZZ_SEED, pick, randomFrom } from '../helpers/random.ts'
import { closeFrame, connectRaw, handshake, text } from '../helpers/raw.ts'
import { startRoute, startServer } from '../helpers/server.ts'

void t.test('negotiation picks the first acceptable offer (RFC 7692)', async (t) => {
  const accepted = 'permessage-deflate; server_no_context_takeover; client_no_context_takeover'
  const cases: Array<[offer: string, header: string | undefined, windowBits?: number]> = [
    ['permessage-deflate', accepted, 15],
    [' permessage-deflate ; client_max_window_bits ', accepted, 15],
    ['permessage-deflate; client_max_window_bits="12"; server_no_context_takeover', accepted, 15],
    ['permessage-deflate; server_max_window_bits=10', `${accepted}; server_max_window_bits=10`, 10],
    ['permessage-deflate; server_max_window_bits=8, permessage-deflate', accepted, 15],
    ['x-webkit-deflate-frame, permessage-deflate', accepted, 15],
    [
      'permessage-deflate; unheard_of, permessage-deflate; server_max_window_bits=9',
      `${accepted}; server_max_window_bits=9`,
      9
    ],
    [
      'permessage-deflate; server_max_window_bits="1\\0"',
      `${accepted}; server_max_window_bits=10`,
      10
    ],
    ['x-other; name="a\\b", permessage-deflate', accepted, 15],
    ['permessage-deflate; server_max_window_bits=7', undefined],
    ['permessage-deflate; server_max_window_bits=16', undefined],
    ['permessage-deflate; server_max_window_bits', undefined],
    ['permessage-deflate; server_max_window_bits=010', undefined],
    ['permessage-deflate; client_max_window_bits=99', undefined],
    ['permessage-deflate; server_no_context_takeover=1', undefined],
    ['permessage-deflate; server_no_context_takeover; server_no_context_takeover', undefined],
    ['x-other; a=b', undefined],
    ['', undefined],
    [' ,\t', undefined],
    [', permessage-deflate, ', accepted, 15]
  ]
  for (const [offer, header, windowBits] of cases) {
    t.strictSame(negotiateDeflate(offer), header && { header, windowBits }, offer)
  }
  t.equal(negotiateDeflate(undefined), undefined)
})

void t.test('negotiation reports a malformed header', async (t) => {
  for (const offer of [
    'permessage-deflate;', 'permessage-deflate; =', 'permessage-deflate; a="b', 'a b',
    'permessage-deflate; a="b c"', 'permessage-deflate=1'
  ]) t.equal(negotiateDeflate(offer), 'malformed', JSON.stringify(offer))
})

void t.test('a parameter\'s value is malformed exactly if ws finds it so', async (t) => {
  const { parse } = (ws as any).extension
  const random = randomFrom(FUZZ_SEED)
  const characters = ['a', '1', '\\', '\\', '"', ' ', '(']
  const differences: string[] = []
  const verdicts = new Set<boolean>()
  for (let run = 0; run < 2000; run++) {
    const value = Array.from({ length: random(5) }, () => pick(random, characters)).join('')
    // After a closing quote, ws ignores further characters of a token.
    if (/(?<!\\)"/.test(value)) continue
    const offer = `x-other; name="${value}"`
    let isValid = true
    try {
      parse(offer)
    } catch {
      isValid = false
    }
    verdicts.add(isValid)
    if (isValid === (negotiateDeflate(offer) === 'malformed')) differences.push(offer)
  }
  t.equal(verdicts.size, 2, 'some are valid, and some are not')
  t.strictSame(differences, [])
})

void t.test('a message survives compression with every window size', async (t) => {
  const text = Array.from({ length: 5000 }, (_none, i) => `${i}`).join()
  for (let windowBits = 9; windowBits <= 15; windowBits++) {
    const inflated = inflateMessage(deflateMessage(text, windowBits), text.length)
    t.equal(String(inflated), text, `${windowBits}`)
  }
})

void t.test('inflating stops above the size limit', async (t) => {
  t.equal(inflateMessage(deflateMessage('x'.repeat(20_000), 15), 19_999), 'too big')
})

void t.test('inflating rejects data that is not deflate', async (t) => {
  t.equal(inflateMessage(Buffer.from('no deflate'), 1000), 'invalid')
})

void t.test('data after a final deflate block is rejected, not dropped', async (t) => {
  const final = deflateRawSync('hello')
  const inflate = (...parts: Uint8Array[]): unknown => {
    const result = inflateMessage(Buffer.concat(parts), 1000)
    return Buffer.isBuffer(result) ? result.toString() : result
  }
  t.equal(inflate(final, Buffer.from([0])), 'hello', 'as in RFC 7692 §7.2.3.4')
  t.equal(inflate(final), 'hello')
  t.equal(inflate(final, deflateRawSync(' world'), Buffer.from([0])), 'invalid')
  t.equal(inflate(final, Buffer.from([1])), 'invalid')
})

void t.test('compression is not negotiated with Safari 15.0 to 15.3', async (t) => {
  const server = await startServer(t, (app) =>
    app.get('/', { websocketOptions: { compress: true }, websocketHandler: {} }))
  const webKit = 'AppleWebKit/605.1.15 (KHTML, like Gecko)'
  const mac = `Mozilla/5.0 (Macintosh; Intel Mac OS X 10_15_7) ${webKit}`
  for (const [agent, isDeflated] of [
    [`${mac} Version/15.0 Safari/605.1.15`, false],
    [`${mac} Version/15.1 Safari/605.1.15`, false],
    [`${mac} Version/15.2 Safari/605.1.15`, false],
    [`${mac} Version/15.3.1 Safari/605.1.15`, false],
    [`${mac} Version/15.4 Safari/605.1.15`, true],
    [`${mac} Version/15.30 Safari/605.1.15`, true],
    [`${mac} Chrome/120.0.0.0 Safari/537.36`, true],
    [`Mozilla/5.0 (iPhone; CPU iPhone OS 15_0 like Mac OS X) ${webKit} CriOS/97.0`, false],
    [`Mozilla/5.0 (iPhone; CPU iPhone OS 15_3_1 like Mac OS X) ${webKit} CriOS/97.0`, false],
    [`Mozilla/5.0 (iPhone; CPU iPhone OS 15_4 like Mac OS X) ${webKit} CriOS/97.0`, true]
  ] as const) {
    const { socket } = await connect(t, server.url('/'), { headers: { 'User-Agent': agent } })
    t.equal(socket.extensions.includes('permessage-deflate'), isDeflated, agent)
  }
})

void t.test('a ws client exchanges compressed messages with each kind of offer', async (t) => {
  const server = await startServer(t, (app) => app.get('/', {
    websocketOptions: { compress: { threshold: 0 } },
    websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
  }))
  for (const perMessageDeflate of [
    true, { serverMaxWindowBits: 9 }, { threshold: 0 }, { clientMaxWindowBits: 9, threshold: 0 }
  ]) {
    const client = await connect(t, server.url('/'), { perMessageDeflate })
    t.match(client.socket.extensions, /^permessage-deflate/)
    for (const text of ['short', 'long '.repeat(10_000), '€'.repeat(3000), '']) {
      t.equal(await client.ask(text), text)
    }
  }
})

void t.test('an unsupported offer is declined without failing the upgrade', async (t) => {
  const server = await startRoute(t, {}, { compress: true })
  const raw = await connectRaw(t, server.port)
  raw.write(handshake('/', { 'Sec-WebSocket-Extensions': 'permessage-deflate; unheard_of' }))
  await raw.until(({ text }) => text.includes('\r\n\r\n'))
  t.equal(raw.status, 101)
  t.notMatch(raw.text, /Sec-WebSocket-Extensions/i)
})

void t.test('only messages of at least `threshold` bytes are compressed', async (t) => {
  for (const [options, threshold] of [
    [{}, 5],
    [{ compress: true }, 1024],
    [{ compress: {} }, 1024],
    [{ compress: { threshold: 0 } }, 0],
    [{ compress: false }, Infinity]
  ] as const) {
    const server = await startRoute(t, {
      init: (_args, ws) => { ws.subscribe('all') },
      handleIn: ({ data }, _state, ws) => {
        const message = data.slice(0, Number(data.slice(0, 4)))
        ws.server.websock.broadcast('all', message)
        ws.send(message)
        return ws.push([message, pingFrame(message.slice(0, 125))])
      }
    }, options, { websock: { compress: { threshold: 5 } } })
    const raw = await connectRaw(t, server.port)
    raw.write(handshake('/', { 'Sec-WebSocket-Extensions': 'permessage-deflate' }))
    const sizes = [0, 4, 5, 1023, 1024]
    for (const size of sizes) raw.write(text(`${String(size).padStart(4, '0')}`.repeat(300)))
    await raw.write(closeFrame(1000)).ended
    const name = JSON.stringify(options)
    t.equal(raw.text.includes('permessage-deflate'), threshold < Infinity, name)
    const seen = raw.frames().map(({ opcode, compressed }) => `${opcode} ${compressed}`)
    const wanted = sizes.flatMap((size) => [...Array(3).fill(`1 ${size >= threshold}`), '9 false'])
    t.strictSame(seen, [...wanted, '8 false'], name)
  }
})
