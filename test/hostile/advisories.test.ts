import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import { connect, type Client } from '../helpers/client.ts'
import { connectRaw, handshake, openRaw, wireUntilClose, type RawClient } from '../helpers/raw.ts'
import { echo, startRoute, startServer } from '../helpers/server.ts'
import { gate } from '../helpers/until.ts'
import { VIOLATIONS } from './violations.ts'

// Regression tests for the advisories in advisories.md, whose ids are in the titles.

async function isServed (bystander: Client): Promise<boolean> {
  bystander.send('still there?')
  return await bystander.next() === 'still there?'
}

void t.test('CVE-2022-39386: a malformed frame closes with 1002', async (t) => {
  const server = await startServer(t, (app) => {
    app.get('/', { websocketHandler: echo })
    app.get('/slow', {
      onRequest: async () => { await turn() },
      websocketHandler: { ...echo, init: async () => { await turn() } }
    })
    app.get('/foreign', { websocket: true }, (socket) => { socket.on('message', () => {}) })
  }, { websock: { closeTimeoutMs: 200 } })
  const bystander = await connect(t, server.url('/'))
  const short = VIOLATIONS.filter(({ code, bytes }) => code === 1002 && bytes.length < 8)
  // The first frame is the advisory's own: RSV2 is set, and it is unmasked.
  for (const bytes of [Buffer.from([0xa2, 0x00]), ...short.map(({ bytes }) => bytes)]) {
    for (const path of ['/', '/slow', '/foreign']) {
      const together = await connectRaw(t, server.port)
      together.write(Buffer.concat([Buffer.from(handshake(path)), bytes]))
      const apart = (await openRaw(t, server.port, { path })).write(bytes)
      for (const raw of [together, apart]) {
        t.strictSame(await wireUntilClose(raw), ['close 1002'], `${path} ${bytes.toString('hex')}`)
        raw.socket.destroy()
      }
      t.ok(await isServed(bystander))
    }
  }
})

void t.test('CVE-2026-25224: a web stream is read no faster than its client reads', async (t) => {
  let pulled = 0
  const { opened: cancelled, open: cancel } = gate()
  const pull = (controller: ReadableStreamDefaultController): void => {
    pulled++
    controller.enqueue(Buffer.alloc(65_536))
  }
  const server = await startServer(t, (app) => {
    app.get('/', {
      onRequest: async (_request, reply) =>
        reply.code(403).send(new ReadableStream({ pull, cancel })),
      websocketHandler: echo
    })
    app.get('/echo', { websocketHandler: echo })
  }, { websock: { upgradeTimeoutMs: 300, closeTimeoutMs: 100 } })
  const bystander = await connect(t, server.url('/echo'))
  const raw = await connectRaw(t, server.port)
  raw.socket.pause()
  raw.write(handshake('/'))
  await cancelled
  // The kernel buffers a few MiB of a loopback connection.
  t.ok(pulled > 0 && pulled * 65_536 < 16 * 1024 * 1024, `${pulled} times 64 KiB`)
  t.ok(await isServed(bystander))
})

void t.test('CVE-2021-32640, CVE-2020-7662, GHSA-5v72-xg48-5rpm: long headers', async (t) => {
  const server = await startRoute(t, echo, { subprotocols: ['b'], compress: true }, {
    fastify: { http: { maxHeaderSize: 131_072 } } as never
  })
  /** Also returns the CPU time of the handshake in ms. The server runs in this process. */
  const send = async (name: string, value: string): Promise<{ raw: RawClient, cpuMs: number }> => {
    const raw = await connectRaw(t, server.port)
    const before = process.cpuUsage()
    raw.write(handshake('/', { [name]: value }))
    await raw.until((client) => client.text.includes('\r\n\r\n'))
    const { user, system } = process.cpuUsage(before)
    raw.socket.destroy()
    return { raw, cpuMs: (user + system) / 1000 }
  }
  const assertAnswer = async (name: string, value: string, status: number): Promise<void> => {
    const { raw } = await send(name, value)
    t.equal(raw.status, status, `${name}: ${value.slice(0, 40)}`)
    t.notMatch(raw.text, /\r\nsec-websocket-extensions:/i)
  }
  /** The lowest of several times, because a garbage collection may add to any one of them. */
  const bestCpuMs = async (name: string, value: string): Promise<number> => {
    const times: number[] = []
    while (times.length < 5) times.push((await send(name, value)).cpuMs)
    return Math.min(...times)
  }

  const [PROTOCOL, EXTENSIONS] = ['Sec-WebSocket-Protocol', 'Sec-WebSocket-Extensions']
  const headers: Array<[name: string, build: (length: number) => string, status: number]> = [
    [PROTOCOL, (length) => `b${' '.repeat(length)}x`, 400],
    [PROTOCOL, (length) => `${' ,'.repeat(length / 2)}b`, 101],
    [EXTENSIONS, (length) => `a; b="${'\\c'.repeat(length / 2)}`, 400],
    [EXTENSIONS, (length) => `a${' '.repeat(length)}b`, 400],
    ['Origin', (length) => `http://${'a.'.repeat(length / 2)}example`, 403]
  ]
  for (const [name, build, status] of headers) {
    await assertAnswer(name, build(100_000), status)
    const shortMs = await bestCpuMs(name, build(1_000))
    const longMs = await bestCpuMs(name, build(100_000))
    // Linear time makes it at most 100 times as long, and quadratic time thousands of times.
    t.ok(longMs < 300 * shortMs, `${longMs} ms for 100,000 characters, ${shortMs} ms for 1,000`)
  }
  for (const value of [
    'constructor', '__proto__', 'toString; constructor=1', 'permessage-deflate; __proto__',
    'permessage-deflate; constructor'
  ]) await assertAnswer(EXTENSIONS, value, 101)
})

void t.test('CVE-2026-3635, CVE-2026-16732: ignores untrusted proxy headers', async (t) => {
  for (const trustProxy of [false, '10.0.0.1', ['10.0.0.0/8'], 1]) {
    const fastify = { trustProxy: trustProxy as never }
    const server = await startRoute(t, echo, {}, { fastify, websock: { maxConnectionsPerKey: 1 } })
    const open = (i: number, origin = 'http://127.0.0.1') => connect(t, server.url('/'), {
      origin,
      headers: {
        'X-Forwarded-Host': 'evil.example',
        'X-Forwarded-For': `192.0.2.${i}`,
        Forwarded: `for=192.0.2.${i}`
      }
    })
    await t.rejects(open(1, 'http://evil.example'), { message: /403/ }, `${String(trustProxy)}`)
    await open(1)
    await t.rejects(open(2), { message: /429/ }, `${String(trustProxy)}`)
  }
})
