// A frame that the parser rejects closes the connection after the messages that preceded it.
import { once } from 'node:events'
import { constants, deflateRawSync } from 'node:zlib'
import type { Test } from 'tap'
import { typed, type WebsockOptions } from '../../../src/index.ts'
import { exactTest as test } from '../../helpers/frozen-clock.ts'
import { startManual, startManualRoute, type ManualClient } from '../../helpers/manual-link.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { closeFrame, frame, text, wire } from '../../helpers/raw.ts'
import type { Handler } from '../../helpers/server.ts'
import { gate, turns } from '../../helpers/until.ts'

const MAX_BYTES = 1000
const TOO_LARGE = 'x'.repeat(MAX_BYTES + 1)
const OVERSIZED = text(TOO_LARGE)
const DEFLATED = deflateRawSync(TOO_LARGE, { finishFlush: constants.Z_SYNC_FLUSH }).subarray(0, -4)
const fragment = (opcode: number, payload: string): Buffer => frame(opcode, payload, { fin: false })

const REJECTED: Readonly<Record<string, readonly [code: number, bytes: Buffer]>> = {
  'an oversized message': [1009, OVERSIZED],
  'the start of an oversized message': [1009, OVERSIZED.subarray(0, 20)],
  'oversized fragments': [1009, Buffer.concat([fragment(1, 'x'), frame(0, 'x'.repeat(MAX_BYTES))])],
  'a message that is oversized once inflated': [1009, frame(1, DEFLATED, { rsv: 4 })],
  'too many fragments':
    [1008, Buffer.concat([fragment(1, ''), ...Array(16_384).fill(fragment(0, ''))])],
  'invalid UTF-8': [1007, frame(1, Buffer.from([0xff]))],
  'an unknown opcode': [1002, frame(3)]
}

const REPLIES = ['text got 1', 'text got 2', 'text got 3']

/** Sends three messages and then `rejected`. The first message runs until `finish` is called. */
async function startBusy (
  t: Test, options: WebsockOptions = {}, handler: Handler = {}, rejected = OVERSIZED
) {
  const first = gate()
  const handled: unknown[] = []
  const limits = { maxMessageBytes: MAX_BYTES, compress: true, ...options }
  const started = await startManual(t, limits, {
    async handleIn (message, state, ws) {
      await first.opened
      await handler.handleIn?.(message, state, ws)
      handled.push(message.data)
      return ws.push(`got ${message.data}`)
    },
    ...handler.guard && { guard: handler.guard }
  })
  await started.client.send(text('1'), text('2'), text('3'), rejected)
  async function finish (): Promise<void> {
    first.open()
    await turns()
  }
  return { ...started, handled, finish }
}

const withoutPings = (client: ManualClient): string[] =>
  wire(client).filter((line) => !line.startsWith('ping'))

for (const [name, [code, bytes]] of Object.entries(REJECTED)) {
  test(`${name} closes after the replies to earlier messages`, async (t) => {
    const { client, finish, reasons } = await startBusy(t, {}, {}, bytes)
    await client.send(text('4'))
    t.strictSame(wire(client), [])
    await finish()
    t.strictSame(wire(client), [...REPLIES, `close ${code}`])
    t.hasStrict(reasons, [{ type: 'error', code }])
  })
}

test('earlier messages pass an async guard, and their signal is not aborted', async (t) => {
  const { client, finish } = await startBusy(t, {}, {
    async guard () {},
    handleIn: (_message, _state, ws) => ws.signal.throwIfAborted()
  })
  await finish()
  t.strictSame(wire(client), [...REPLIES, 'close 1009'])
})

test('nothing behind a rejected frame is read, even as a full mailbox empties', async (t) => {
  const last = gate()
  const { client, finish, ws } = await startBusy(t, { maxMailboxLength: 2 }, {
    handleIn: ({ data }) => data === '3' ? last.opened : undefined
  })
  await finish()
  ws.pause()
  ws.resume()
  await turns()
  t.ok(client.isPausedByServer)
  last.open()
  await turns()
  t.strictSame(wire(client), [...REPLIES, 'close 1009'])
  t.notOk(client.isPausedByServer)
})

test('neither the heartbeat nor the idle timeout ends the wait', async (t, clock) => {
  const options = { heartbeatIntervalMs: 1000, heartbeatTimeoutMs: 1000, idleTimeoutMs: 1000 }
  const { client, finish } = await startBusy(t, options)
  await clock.advance(10_000)
  await finish()
  t.strictSame(withoutPings(client), [...REPLIES, 'close 1009'])
})

test('a callback that never ends delays the close by 60 s, with a warning', async (t, clock) => {
  const { client, handled, finish, logs } = await startBusy(t, { callbackTimeoutMs: 0 })
  t.equal(await clock.runUntil(() => client.closeCode !== undefined), 60_000)
  t.equal(client.closeCode, 1009)
  t.hasStrict(logs.find(({ msg }) => msg.includes('not all handled')), { messagesUnhandled: 2 })
  await finish()
  t.strictSame(handled, ['1'])
})

test('an earlier message that fails closes with its own code', async (t) => {
  const { client, finish } = await startBusy(t, {}, {
    handleIn ({ data }) { if (data === '2') throw new Error('failed') }
  })
  await finish()
  t.strictSame(wire(client), ['text got 1', 'close 1011'])
})

test('a client that sends a FIN meanwhile still gets the replies and the code', async (t) => {
  const { client, finish } = await startBusy(t)
  client.socket.end()
  await turns()
  await finish()
  t.strictSame(wire(client), [...REPLIES, 'close 1009'])
})

test('the messages of a client that disconnects meanwhile are handled', async (t) => {
  const { client, finish, handled, reasons } = await startBusy(t)
  await client.send(closeFrame(1000))
  client.reset()
  await turns()
  await finish()
  t.strictSame([handled, reasons.length], [['1', '2', '3'], 1])
})

test('a shutdown handles the earlier messages, and awaits no close frame', async (t) => {
  const { app, client, finish, reasons } = await startBusy(t)
  void app.websock.drain()
  await turns()
  await finish()
  t.strictSame([wire(client), reasons.length], [[...REPLIES, 'close 1009'], 1])
})

test('a shutdown that drops earlier messages does not let them take the blame', async (t) => {
  const { app, client, finish } = await startBusy(t, { shutdownMessages: 'drop' })
  void app.websock.drain()
  await turns()
  await finish()
  t.strictSame(wire(client), ['text got 1', 'close 1012'])
})

// ── questions

const ask: Handler['handleIn'] = async ({ data }, _state, ws) => {
  if (data === '2') await ws.ask((ref: string) => `confirm ${ref}`)
}

test('a later question fails immediately, and costs only its own message', async (t) => {
  const { client, finish, logs } = await startBusy(t, {}, { handleIn: ask })
  await finish()
  t.strictSame(wire(client), ['text got 1', 'text got 3', 'close 1009'])
  t.strictSame(logs.filter(({ level }) => level > 40), [])
})

test('a waiting question fails immediately, and costs only its own message', async (t) => {
  const { client, finish } = await startBusy(t, {}, { handleIn: ask }, Buffer.alloc(0))
  await finish()
  await client.send(OVERSIZED)
  t.match(wire(client).join(), /^text got 1,text confirm \d+,text got 3,close 1009$/)
})

const REACTIONS: Record<string, (ws: any, cause: unknown) => unknown> = {
  stops: (ws) => ws.stop('normal', [4408, 'no answer']),
  closes: (ws) => ws.close(4408),
  throws (_ws, cause) { throw new Error('not confirmed', { cause }) }
}

for (const [name, react] of Object.entries(REACTIONS)) {
  test(`an oversized answer closes with 1009, also if the asker then ${name}`, async (t) => {
    const { client } = await startManual(t, { maxMessageBytes: MAX_BYTES }, {
      handleIn: (_message, _state, ws) => ws.ask((ref: string) => `confirm ${ref}`)
        .catch((error) => react(ws, error)) as Promise<never>
    })
    await client.send(text('1'))
    await client.send(OVERSIZED)
    t.equal(client.closeCode, 1009)
  })
}

test('the waiting question of a task costs no message', async (t) => {
  const { client, finish, ws } = await startBusy(t, {}, {}, Buffer.alloc(0))
  ws.run(() => ws.ask((ref: string) => `confirm ${ref}`))
  await turns()
  await client.send(OVERSIZED)
  await finish()
  t.strictSame(wire(client).slice(1), [...REPLIES, 'close 1009'])
})

test('no message is handled if the question of init can no longer be answered', async (t) => {
  const handled: unknown[] = []
  const { client } = await startManual(t, { maxMessageBytes: MAX_BYTES }, {
    async init (_args, ws) { await ws.ask((ref: string) => `password ${ref}`) },
    handleIn (message) { handled.push(message) }
  })
  await client.send(text('1'), OVERSIZED)
  t.strictSame([handled, client.closeCode], [[], 1009])
})

// ── calls

test('concurrent mutations are answered first, and other tasks are not awaited', async (t) => {
  const saved = gate()
  const save = procedure.mutation({
    concurrent: true,
    output: typed<string>(),
    async handler () {
      await saved.opened
      return 'saved'
    }
  })
  const { client, ws } = await startManualRoute(t, {
    websocketOptions: { maxMessageBytes: MAX_BYTES, maxConcurrentCalls: 1 },
    websocketHandler: { procedures: { save } }
  })
  ws.run((signal: AbortSignal) => once(signal, 'abort'))
  const calls = [1, 2].map((ref) => text(JSON.stringify({ $call: 'save', ref })))
  await client.send(...calls, OVERSIZED)
  saved.open()
  await turns()
  t.match(wire(client).join(), /^text [^}]*"saved"[^}]*},text [^}]*"saved"[^}]*},close 1009$/)
})
