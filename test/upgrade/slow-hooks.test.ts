import { once } from 'node:events'
import type { Socket } from 'node:net'
import { Readable } from 'node:stream'
import type { FastifyReply } from 'fastify'
import t from 'tap'
import type { WebsocketOptions } from '../../src/index.ts'
import { connect, refused } from '../helpers/client.ts'
import { connectRaw, handshake, parseAnswers, text } from '../helpers/raw.ts'
import { startServer, type Teardown } from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'

const HOUR = 3_600_000
const PHASES = ['onRequest', 'preParsing', 'preValidation', 'preHandler', 'onSend'] as const

/** What a slow hook does when it finally continues. */
type HookEnding = (reply: FastifyReply, done: (error?: Error) => void) => unknown

const HOOK_ENDINGS: Record<string, HookEnding> = {
  continues: (_reply, done) => done(),
  fails: (_reply, done) => done(new Error('too late')),
  answers: (reply) => reply.code(401).send({ too: 'late' }),
  'answers with 1 MiB': (reply) => reply.code(401).send(Buffer.alloc(1024 * 1024)),
  streams: (reply) => reply.code(401).send(Readable.from(['too', 'late'])),
  'writes to reply.raw': (reply) => { reply.hijack(); reply.raw.writeHead(401).end('too late') },
  'writes an early hint': (reply, done) => {
    reply.raw.writeEarlyHints({ link: '</a>; rel=preload' })
    done()
  },
  'never ends': () => {}
}

const continues = (name: string): boolean => name === 'continues' || name === 'writes an early hint'

/** A server whose route `/slow` waits in the hook of this phase. `/fast` does not wait. */
async function start (t: Teardown, phase: typeof PHASES[number], options: WebsocketOptions = {}) {
  let events: string[] = []
  let enter: ((finishHook: (ending: HookEnding) => unknown) => void) | undefined
  const hook = (reply: FastifyReply, done: (error?: Error) => void): void => {
    const entered = enter
    enter = undefined
    if (entered === undefined) done()
    else entered((ending) => ending(reply, done))
  }
  const server = await startServer(t, (app) => {
    app.get('/slow', {
      websocketOptions: options,
      // Some phases have a payload before `done`.
      [phase]: (_request: unknown, reply: FastifyReply, ...rest: unknown[]) =>
        hook(reply, rest.at(-1) as () => void),
      websocketHandler: {
        init: (_args, ws) => { events.push('init'); return ws.push('open', events) },
        terminate: (reason, state) => { state?.push(reason.type) }
      }
    })
    app.get('/fast', { websocketHandler: { init: (_args, ws) => ws.push('fast') } })
  }, { websock: { closeTimeoutMs: HOUR, upgradeTimeoutMs: HOUR } })
  /** Connects a client, and waits until its upgrade is in the hook. */
  const enterHook = async () => {
    const seen: string[] = events = []
    const entered = new Promise<(ending: HookEnding) => unknown>((resolve) => { enter = resolve })
    const opened = once(server.app.server, 'connection') as Promise<[Socket]>
    const client = await connectRaw(t, server.port)
    const gone = closed((await opened)[0])
    client.write(handshake('/slow')).write(text('early'))
    return { client, gone, events: seen, finishHook: await entered }
  }
  const stillWorks = async () => (await (await connect(t, server.url('/fast'))).next()) === 'fast'
  return { ...server, enterHook, stillWorks }
}

/** Waits for 'close'. It adds no 'error' listener, because the library must have its own. */
function closed (stream: Socket | Readable): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error('not closed within 20 s')), 20_000)
    stream.on('close', () => { clearTimeout(timer); resolve() })
  })
}

for (const phase of PHASES) {
  void t.test(`a slow ${phase} hook causes a 503, and its result is ignored`, async (t) => {
    for (const [name, ending] of Object.entries(HOOK_ENDINGS)) {
      for (const closes of [false, true]) {
        const server = await start(t, phase, closes ? {} : { upgradeTimeoutMs: 30 })
        const { client, gone, events, finishHook } = await server.enterHook()
        const closing = closes ? server.app.close() : undefined
        await client.ended
        await gone
        finishHook(ending)
        if (!closes) t.ok(await server.stillWorks(), name)
        await closing
        const [answer, ...more] = parseAnswers(client.text)
        const retry = closes ? { 'retry-after': ['5'] } : {}
        t.match(answer, { status: 503, headers: { connection: ['close'], ...retry } })
        t.match(JSON.parse(answer?.body ?? ''), closes
          ? { code: 'FST_WEBSOCK_DRAINING' }
          : {
              code: 'FST_WEBSOCK_UPGRADE_TIMEOUT',
              message: 'The upgrade was not answered within 30 ms'
            })
        const logs = continues(name) ? server.logs : []
        t.strictSame([more, events, logs], [[], [], []], `${name}, closes: ${closes}`)
      }
    }
  })

  void t.test(`survives a client that disconnects during a slow ${phase} hook`, async (t) => {
    const withoutTimeout = await start(t, phase)
    const withTimeout = await start(t, phase, { upgradeTimeoutMs: 60 })
    for (const [name, ending] of Object.entries(HOOK_ENDINGS)) {
      for (const how of ['resets before', 'resets at once', 'ends TCP'] as const) {
        const server = name === 'never ends' ? withTimeout : withoutTimeout
        const { client, gone, events, finishHook } = await server.enterHook()
        if (how === 'ends TCP') client.socket.end()
        else client.socket.resetAndDestroy()
        if (how === 'resets before') await gone
        finishHook(ending)
        await gone
        t.ok(await server.stillWorks(), `${name}, ${how}`)
        await until(() => events.length !== 1, 'the opened connection has ended')
        const opened = continues(name) ? 'init,remote' : ''
        if (how === 'resets at once') t.ok(['', opened].includes(events.join()), name)
        else t.equal(events.join(), how === 'ends TCP' ? opened : '', name)
      }
    }
    for (const server of [withoutTimeout, withTimeout]) await server.app.close()
  })
}

void t.test('unread client bytes do not keep a rejected socket open', async (t) => {
  const { client, gone, finishHook } = await (await start(t, 'preHandler')).enterHook()
  client.write(Buffer.concat(Array.from({ length: 5 }, () => text('x'.repeat(60_000)))))
  finishHook((reply) => reply.code(401).send('no'))
  await client.ended
  await gone
  t.equal(client.status, 401)
})

void t.test('destroys a stream that a hook sends after the timeout', async (t) => {
  const server = await start(t, 'preHandler', { upgradeTimeoutMs: 30 })
  const { gone, finishHook } = await server.enterHook()
  await gone
  const stream = new Readable({ read () { this.push(Buffer.alloc(65_536)) } })
  const ended = closed(stream)
  finishHook((reply) => reply.send(stream))
  await t.resolves(ended)
})

void t.test('cancels a web stream that a hook sends after the timeout', async (t) => {
  const server = await start(t, 'preHandler', { upgradeTimeoutMs: 30 })
  for (const isResponse of [false, true]) {
    const { gone, finishHook } = await server.enterHook()
    await gone
    let isCancelled = false
    const stream = new ReadableStream({ cancel () { isCancelled = true } })
    finishHook((reply) => reply.send(isResponse ? new Response(stream) : stream))
    await t.resolves(until(() => isCancelled))
  }
})

void t.test('destroys a stalled response closeTimeoutMs after its deadline', async (t) => {
  const server = await start(t, 'preHandler', { upgradeTimeoutMs: 1000, closeTimeoutMs: 30 })
  const { client, gone, finishHook } = await server.enterHook()
  finishHook((reply) => { reply.hijack(); reply.raw.writeHead(200).write('half') })
  await gone
  t.match(client.text, 'half')
  t.notMatch(client.text, '503')
})

void t.test("the route's upgradeTimeoutMs also applies to root-level hooks", async (t) => {
  const server = await startServer(t, (app) => {
    app.addHook('onRequest', (_request, _reply, _done) => {})
    app.get('/short', { websocketOptions: { upgradeTimeoutMs: 30 }, websocketHandler: {} })
  }, { websock: { upgradeTimeoutMs: HOUR } })
  const { message } = (await refused(server.url('/short'))).json()
  t.equal(message, 'The upgrade was not answered within 30 ms')
})

void t.test('a client that disconnects during a hook does not cancel the hook', async (t) => {
  const signals: AbortSignal[] = []
  const aborted: string[] = []
  const { app, port } = await startServer(t, (app) => {
    app.addHook('onRequestAbort', async ({ url }) => { aborted.push(url) })
    app.addHook('preHandler', ({ signal }, _reply, _done) => { signals.push(signal) })
    app.get('/', { websocketHandler: {} })
  })
  const client = (await connectRaw(t, port)).write(handshake('/'))
  await until(() => signals.length > 0)
  client.socket.resetAndDestroy()
  await until(() => app.websock.stats().upgradesPending === 0)
  await turns()
  t.strictSame([signals[0]?.aborted, aborted], [false, []])
})
