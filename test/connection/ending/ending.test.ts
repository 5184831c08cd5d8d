import t from 'tap'
import { createProcedure } from '../../../src/index.ts'
import { connect, type Client } from '../../helpers/client.ts'
import { startEndings, type Loose } from '../../helpers/endings.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { frame, openRaw, text, wire, wireUntilClose } from '../../helpers/raw.ts'
import { later } from '../../helpers/scripted-callbacks.ts'
import { startServer, startUntyped, type App } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'
import { VIOLATIONS } from '../../hostile/violations.ts'

void t.test('a protocol violation closes the connection with a specific error', async (t) => {
  t.ok(VIOLATIONS.length > 100)
  const problems = new Set<string>()
  for (const compress of [false, true]) {
    const endings = await startEndings(t, {}, { compress })
    const rows = VIOLATIONS.filter(({ deflates }) => deflates === compress)
    for (const { name, bytes, messages, code } of rows) {
      const [called, ended] = [endings.calls.length, endings.ends.length]
      const raw = await openRaw(t, endings.port, { compress })
      raw.write(Buffer.concat([bytes, text('behind'), frame(9, 'behind')]))
      t.equal((await wireUntilClose(raw)).at(-1), `close ${code}`, name)
      await endings.until('ends', ended + 1)
      const { reason } = endings.ends.at(-1) as { reason: { error?: Error } }
      t.match(reason, { type: 'error', code, error: { code: 'FST_WEBSOCK_PROTOCOL_ERROR' } }, name)
      problems.add(`${reason.error?.message}`.replace(/ \d+/, ' N'))
      const calls = ['init', ...messages.map((message) => `in ${message}`)]
      t.strictSame(endings.calls.slice(called), calls, `${name}: what is handled`)
    }
  }
  t.strictSame([...problems].sort(), [
    'RSV1 is set', 'RSV2 or RSV3 is set', 'a close frame with one byte of payload',
    'a close frame with the code N', 'a close reason that is not UTF-8',
    'a continuation without a message', 'a control frame with more than N bytes',
    'a fragmented control frame', 'a frame without a mask', 'a message of more than N bytes',
    'a message that cannot be inflated', 'a message within a message',
    'a text message that is not UTF-8', 'the opcode N'
  ].map((problem) => `The client broke the protocol: ${problem}`))
})

void t.test('messages sent before a FIN are handled even if the peer is stuck', async (t) => {
  const endings = await startEndings(t, {
    handleIn: (data, ws) => data === 'list' ? ws.push('x'.repeat(16_000_000)) : undefined
  }, { terminateTimeoutMs: 1000, closeTimeoutMs: 3000 })
  const raw = await openRaw(t, endings.port, { allowHalfOpen: true })
  raw.write(text('list'))
  await raw.until(({ size }) => size > 1000)
  raw.write(text('save')).socket.pause().end()
  await endings.until('ends')
  t.strictSame(endings.calls, ['init', 'in list', 'in save'])
  t.match(endings.ends, [{ reason: { type: 'remote', code: 1006 } }])
})

void t.test('after our close frame at most maxMessageBytes more is read', async (t) => {
  const limits = { maxMessageBytes: 100_000, closeTimeoutMs: 500 }
  const endings = await startEndings(t, { handleIn: (_data, ws) => ws.stop() }, limits)
  const raw = await openRaw(t, endings.port)
  raw.write(text('stop'))
  await wireUntilClose(raw)
  const flood = (): void => { while (raw.socket.write(text('x'.repeat(50_000)))); }
  raw.socket.on('drain', flood)
  flood()
  await raw.ended
  const { bytesReceived = 0 } = endings.app.websock.stats().routes['/'] ?? {}
  // Node reads at most 64 KiB at once.
  t.ok(bytesReceived > 100_000 && bytesReceived < 100_000 + 2 * 65_536, `${bytesReceived} bytes`)
})

const TIMED_OUT = { err: { code: 'FST_WEBSOCK_CALLBACK_TIMEOUT' } }

void t.test('callbacks are abandoned after terminateTimeoutMs; terminate runs once', async (t) => {
  for (const hanging of ['init', 'terminate'] as const) {
    const { opened, open } = gate()
    const endings = await startEndings(t, { [hanging]: () => opened })
    const raw = await openRaw(t, endings.port)
    const from = performance.now()
    await endings.app.close()
    t.ok(performance.now() - from >= 95, 'app.close() waits for it')
    t.strictSame(wire(raw), ['close 1012'])
    t.equal(endings.ends.length, hanging === 'init' ? 0 : 1, `${hanging}: there is no state yet`)
    t.match(endings.logs, [TIMED_OUT])
    open()
    await endings.until('ends')
    await later(() => {})
    t.match(endings.ends, [{ reason: { type: 'shutdown' }, state: undefined }])
    t.strictSame([endings.ends.length, endings.logs.length], [1, 1], hanging)
    const { connections } = endings.app.websock.stats().routes['/'] ?? {}
    t.strictSame(connections, { opening: 0, open: 0, closing: 0 })
  }
})

void t.test('app.close() resolves even if terminate and a callback both hang', async (t) => {
  for (const fails of [false, true]) {
    const callback = gate()
    const endings = await startEndings(t, {
      handleIn: async () => {
        await callback.opened
        if (fails) throw new Error('late')
      },
      terminate: () => new Promise(() => {})
    })
    const raw = await openRaw(t, endings.port)
    raw.write(text('hang'))
    await endings.until('calls', 2)
    raw.socket.destroy()
    await endings.until('ends')
    callback.open()
    await endings.app.close()
    t.equal(endings.ends.length, 1)
    t.match(endings.logs.at(-1), { ...TIMED_OUT, callback: 'terminate' })
    t.equal(endings.logs.length, fails ? 3 : 2)
  }
})

void t.test('terminate runs after leaving presence and can still broadcast', async (t) => {
  const present: number[] = []
  const server = await startServer(t, (app) => app.get('/', {
    websocketHandler: {
      init (_args, ws) {
        ws.subscribe('room')
        ws.track('room', ws.id)
        return ws.push('ready', {})
      },
      handleIn: (_message, _state, ws) => ws.stop(),
      terminate (_reason, _state, ws) {
        present.push(app.websock.presence('room').length)
        ws.broadcast('room', 'left')
      }
    }
  }))
  const join = async () => {
    const client = await connect(t, server.url('/'))
    t.equal(await client.next(), 'ready')
    return client
  }
  const [a, b, c] = [await join(), await join(), await join()]
  a.close()
  t.equal(await b.next(), 'left')
  b.send('stop')
  t.strictSame([await c.next(), await c.next()], ['left', 'left'])
  await server.app.close()
  t.strictSame(present, [2, 1, 0])
})

test('initTimeoutMs closes with 1011, unless it is already closing', async (t, clock) => {
  let inits = 0
  const endings = await startEndings(t, {
    // The second one ends its connection, and only then returns its promise.
    init: (ws) => { if (++inits === 2) ws.close(); return new Promise(() => {}) }
  }, { initTimeoutMs: 50 })
  const [leaving, closing] = [await openRaw(t, endings.port), await openRaw(t, endings.port)]
  leaving.socket.destroy()
  const waiting = await openRaw(t, endings.port)
  await clock.advance(50)
  t.strictSame(await wireUntilClose(waiting), ['close 1011'])
  t.strictSame(await wireUntilClose(closing), ['close 1000'])
  await clock.runUntilSettled(endings.app.close())
  t.strictSame(endings.ends, [], 'terminate is not called without a state')
  t.equal(endings.logs.filter(({ callback }) => callback === 'init').length, 1)
})

void t.test('terminate runs without a state whenever init returns without one', async (t) => {
  const inits: Record<string, NonNullable<Loose['init']>> = {
    'a stop': (ws) => ws.stop(),
    'a stop with an error': (ws) => ws.stop(new Error('rejected')),
    'a stop that is not returned' (ws) { ws.stop() },
    'a close' (ws) { ws.close() },
    'a push': (ws) => ws.push('welcome'),
    nothing () {}
  }
  for (const [title, init] of Object.entries(inits)) {
    const endings = await startEndings(t, { init })
    const client = await connect(t, endings.url('/'))
    client.close()
    await endings.until('ends')
    t.strictSame(endings.ends.map(({ state }) => state), [undefined], title)
  }
})

// `init` asks the client for its credentials, and the connection closes before it has answered.

const CLOSES = [
  ['the client closes', 'drop', (client: Client) => client.close()],
  ['the client drops', 'drop', (client: Client) => client.socket.terminate()],
  ['the app shuts down', 'drop', (_client: Client, app: App) => app.websock.drain()],
  ['the app shuts down', 'finish', (_client: Client, app: App) => app.websock.drain()]
] as const

for (const [cause, shutdownMessages, close] of CLOSES) {
  void t.test(`no callback runs when ${cause}, with '${shutdownMessages}'`, async (t) => {
    const called: string[] = []
    const record = (name: string) => () => { called.push(name) }
    const { app, logs, url } = await startUntyped(t, {
      schema: { websocket: { send: { type: 'object' }, receive: { type: 'object' } } },
      websocketOptions: { shutdownMessages },
      websocketHandler: {
        init: async (_args, ws) => ws.ok({ user: await ws.ask({}, { timeoutMs: 600_000 }) }),
        procedures: { save: createProcedure().mutation({ handler: record('save') }) },
        handleIn: record('handleIn'),
        handleDrain: record('handleDrain'),
        terminate: record('terminate')
      }
    }, { level: 'info' })
    const client = await connect(t, url('/'))
    client.send({ $call: 'save', ref: '1' })
    client.send({})
    await until(() => app.websock.stats().routes['/']?.messagesReceived === 2)
    await close(client, app)
    await until(() => logs.some(({ msg }) => msg === 'websocket closed'))

    t.strictSame(called, [])
    const entry = logs.find(({ msg }) => msg === 'websocket closed')
    t.equal(entry?.['messagesUnhandled'], 2)
    t.equal(await app.websock.ref(String(entry?.websocket)).replace(), false)
  })
}
