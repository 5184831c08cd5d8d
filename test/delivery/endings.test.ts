// What becomes of a client's messages, for each way in which the server or the link ends.
import { range, start } from '../helpers/client/sender.ts'
import {
  confirm, crash, INVALID, type Context, type Job, type SiteSpec
} from '../helpers/client/site.ts'
import { test } from '../helpers/frozen-clock.ts'
import { gate, turns, until } from '../helpers/until.ts'

const MISMATCH = '1008 message does not match'
const LARGE = 'x'.repeat(2000)

const FAILURES: Record<string, (ws: Context) => unknown> = {
  throws: crash,
  rejects: async () => crash(),
  'stops with an error': (ws) => ws.stop(new Error('cannot save'))
}

for (const [name, fail] of Object.entries(FAILURES)) {
  test(`reports a message whose callback ${name}, and resends the rest`, async (t) => {
    const { site, sender } = await start(t, { script: { 2: fail } })
    t.strictSame(sender.send(1, 2, 3, 4), ['sent', 'sent', 'sent', 'sent'])

    t.strictSame(await sender.finish(), {
      runs: [[1, 2], [3, 4]], dropped: [], lost: [[2, 'failed']], ends: ['1011']
    })
    t.equal(await site.countUnhandled(), 0, 'what goes back is not logged as unhandled')
  })
}

test('confirms a message whose callback returns a normal stop', async (t) => {
  const { sender } = await start(t, { script: { 2: (ws) => ws.stop('normal', [1012, 'moved']) } })
  sender.send(1, 2, 3)

  t.strictSame(await sender.finish(), {
    runs: [[1, 2], [3]], dropped: [], lost: [], ends: ['1012 moved']
  })
})

test('a callback that calls ws.close leaves its own message unconfirmed', async (t) => {
  const { sender } = await start(t, { script: { 2: (ws) => ws.close(1012, 'moved') } })
  sender.send(1, 2, 3)

  t.strictSame(await sender.finish(), {
    runs: [[1, 2], [3]], dropped: [], lost: [[2, 'unconfirmed']], ends: ['1012 moved']
  })
})

for (const code of [1000, 1008, 4403]) {
  test(`resends nothing after the final code ${code}, and both sides report it`, async (t) => {
    const { site, sender } = await start(t, { script: { 2: (ws) => ws.stop('normal', code) } })
    sender.send(1, 2, 3, 4)

    t.strictSame(await sender.finish(), {
      runs: [[1, 2]], dropped: [3, 4], lost: [], ends: [String(code)]
    })
    t.equal(await site.countUnhandled(), 2)
  })
}

test('an invalid message keeps its reason if the client then gives up', async (t) => {
  const { sender } = await start(t, {}, { giveUp: { attempts: 1 } })
  sender.send({ n: 1, text: INVALID }, 2)

  t.has(await sender.finish(), { dropped: [2], lost: [[1, 'invalid']] })
})

test('drops what has come back if shouldReconnect declines', async (t) => {
  const { sender } = await start(t, { script: { 1: crash } }, { shouldReconnect: () => false })
  sender.send(1, 2, 3)

  t.strictSame(await sender.finish(), {
    runs: [[1]], dropped: [2, 3], lost: [[1, 'failed']], ends: ['1011']
  })
})

const GUARDS: Record<string, (ws: Context) => unknown> = {
  throws: crash,
  stops: (ws) => ws.stop('normal', 1011),
  'stops asynchronously': async (ws) => ws.stop('normal', 1011)
}

for (const [name, reject] of Object.entries(GUARDS)) {
  test(`reports a message for which the guard ${name}`, async (t) => {
    const { sender } = await start(t, {
      handler: { guard: ({ n }: Job, _state, ws) => n === 2 ? reject(ws) : undefined }
    })
    sender.send(1, 2, 3)

    t.strictSame(await sender.finish(), {
      runs: [[1], [3]], dropped: [], lost: [[2, 'failed']], ends: ['1011']
    })
  })
}

test('a message that the guard answers itself counts as handled', async (t) => {
  const { sender } = await start(t, {
    script: { 2: crash },
    handler: { guard: ({ n }: Job, _state, ws) => n === 1 ? ws.push('denied') : undefined }
  })
  sender.send(1, 2, 3)
  await until(() => sender.ends.length === 1)
  await sender.untilOpen()
  sender.close()
  await until(() => !sender.hasSocket)

  t.strictSame([sender.dropped, sender.lost], [[], [[2, 'failed']]])
})

const REJECTIONS: Record<string, { text: unknown, spec: SiteSpec, end: string }> = {
  'does not match the schema': { text: INVALID, spec: {}, end: MISMATCH },
  'cannot be decoded': {
    text: [[[]]], spec: { options: { maxMessageDepth: 2 } }, end: '1007 message cannot be decoded'
  },
  'is too big': { text: LARGE, spec: { options: { maxMessageBytes: 1000 } }, end: '1009' },
  'exceeds rateLimit.bytes by itself': {
    text: LARGE, spec: { options: { rateLimit: { bytes: 1000 } } }, end: '1008 rate limit'
  }
}

for (const [name, { text, spec, end }] of Object.entries(REJECTIONS)) {
  test(`reports a message that ${name}, and reconnects for the rest`, async (t) => {
    const { sender } = await start(t, spec)
    sender.send(1, { n: 2, text }, 3)

    t.strictSame(await sender.finish(), {
      runs: [[1], [3]], dropped: [], lost: [[2, 'invalid']], ends: [end]
    })
  })
}

test('confirms the running message before an oversized one, and resends the queued', async (t) => {
  const save = gate()
  const { sender, site } = await start(t, {
    script: { 1: () => save.opened }, options: { maxMessageBytes: 1000 }
  })
  sender.send(1, 2, { n: 3, text: LARGE }, 4)
  await until(() => site.warnings.length === 1, 'the oversized message is logged')
  save.open()

  t.strictSame(await sender.finish(), {
    runs: [[1], [2, 4]], dropped: [], lost: [[3, 'invalid']], ends: ['1009']
  })
})

test('a queued message before an oversized one can still ask its question', async (t) => {
  const save = gate()
  const { sender, site } = await start(t, {
    script: { 1: () => save.opened, 2: async (ws) => { await ws.ask(confirm) } },
    options: { maxMessageBytes: 1000 }
  })
  sender.client.on('confirm', ({ ref }) => { sender.client.send({ n: 0, ref }) })
  sender.send(1, 2, 3, { n: 4, text: LARGE })
  await until(() => site.warnings.length === 1, 'the oversized message is logged')
  save.open()

  t.strictSame(await sender.finish(), {
    runs: [[1], [2, 3]], dropped: [], lost: [[4, 'invalid']], ends: ['1009']
  })
})

test('an invalid message that handleInvalid accepts is not reported', async (t) => {
  const { site, sender } = await start(t, { handler: { handleInvalid: () => {} } })
  sender.client.send({ n: 1, text: INVALID })
  sender.send(2)

  t.strictSame(await sender.finish(), { runs: [[2]], dropped: [], lost: [], ends: [] })
  t.strictSame(site.warnings, [])
})

for (const rateLimit of [{ messages: 10 }, { bytes: 100 }]) {
  test(`resends a burst above ${JSON.stringify(rateLimit)} at that rate`, async (t, clock) => {
    const { site, sender } = await start(t, { options: { rateLimit } })
    sender.send(...range(1, 40))
    await until(() => site.runs[1] !== undefined)
    await clock.runUntil(() => site.runs.flat().length === 40)

    const { runs, ...reports } = await sender.finish()
    t.strictSame(runs.flat(), range(1, 40))
    t.strictSame(reports, { dropped: [], lost: [], ends: ['1008 rate limit'] })
  })
}

test('resends all messages until init succeeds', async (t) => {
  const database = gate()
  const { site, sender } = await start(t, {
    async init (index) {
      await database.opened
      if (index < 2) crash()
    }
  })
  sender.send(1, 2)
  database.open()

  t.strictSame(await sender.finish(), {
    runs: [[], [], [1, 2]], dropped: [], lost: [], ends: ['1011', '1011']
  })
  t.equal(await site.countUnhandled(), 0)
})

test('drops all messages if init rejects the client', async (t) => {
  const check = gate()
  const { sender } = await start(t, {
    init: (_index, ws) => check.opened.then(() => ws.stop('normal', 4401))
  })
  sender.send(1, 2)
  check.open()

  t.strictSame(await sender.finish(), { runs: [[]], dropped: [1, 2], lost: [], ends: ['4401'] })
})

test('blames no message for an info that fails', async (t) => {
  const save = gate()
  const { site, sender } = await start(t, {
    script: { 1: () => save.opened }, handler: { handleInfo: crash }
  })
  sender.send(1)
  await until(() => site.runs[0]!.length === 1)
  site.connections[0]!.post('refresh')
  await turns()
  sender.send(2)
  save.open()

  t.strictSame(await sender.finish(), { runs: [[1], [2]], dropped: [], lost: [], ends: ['1011'] })
})

for (const [code, runs, dropped] of [[4403, [[1, 2]], [3]], [1012, [[1, 2], [3]], []]] as const) {
  test(`a kick with ${code} leaves only the running message unconfirmed`, async (t) => {
    const save = gate()
    const { site, sender } = await start(t, { script: { 2: () => save.opened } })
    sender.send(1, 2, 3)
    await until(() => site.runs[0]!.length === 2)
    site.connections[0]!.ref.close(code)

    t.strictSame(await sender.finish(), {
      runs, dropped, lost: [[2, 'unconfirmed']], ends: [String(code)]
    })
    save.open()
  })
}

test('a replaced connection handles its queue, and drops what arrives later', async (t) => {
  const save = gate()
  const { site, sender } = await start(t, { script: { 2: () => save.opened } })
  sender.send(1, 2, 3)
  await site.untilReceived(3)
  sender.socket.pause()
  const replaced = site.connections[0]!.ref.replace()
  await until(() => !site.connections[0]!.send('open?'))
  sender.send(4)
  sender.socket.resume()
  await until(() => sender.status === 'closed')
  save.open()
  await replaced

  t.strictSame(await sender.finish(), {
    runs: [[1, 2, 3]],
    dropped: [4],
    lost: [[2, 'unconfirmed'], [3, 'unconfirmed']],
    ends: ['1008 replaced']
  })
})

test('resends a message that crosses the close frame of an idle connection', async (t, clock) => {
  const { site, sender } = await start(t, { options: { idleTimeoutMs: 3000 } })
  sender.socket.pause()
  await clock.runUntil(() => site.connections[0]!.signal.aborted)
  t.strictSame(sender.send(1), ['sent'])
  sender.socket.resume()

  t.strictSame(await sender.finish(), {
    runs: [[], [1]], dropped: [], lost: [], ends: ['1000 idle']
  })
})

test('resends the messages behind a hung callback', async (t, clock) => {
  const query = gate()
  const { site, sender } = await start(t, {
    script: { 2: () => query.opened }, options: { callbackTimeoutMs: 5000 }
  })
  sender.send(1, 2, 3, 4)
  await until(() => site.runs[0]!.length === 2)
  await clock.runUntil(() => site.connections[0]!.signal.aborted)

  t.strictSame(await sender.finish(), {
    runs: [[1, 2], [3, 4]], dropped: [], lost: [[2, 'unconfirmed']], ends: ['1011']
  })
  query.open()
})

test('a slow peer gets its receipt behind the data that it has not read', async (t) => {
  const { site, sender } = await start(t, { options: { maxBufferedBytes: 1000 } })
  sender.send(1)
  await until(() => site.runs[0]!.length === 1)
  sender.socket.pause()
  const large = JSON.stringify('x'.repeat(500_000))
  await until(() => !site.connections[0]!.send(large))
  sender.send(2)
  sender.socket.resume()

  t.strictSame(await sender.finish(), { runs: [[1], [2]], dropped: [], lost: [], ends: ['1013'] })
})

test('a reset leaves the messages since the latest receipt unconfirmed', async (t, clock) => {
  const { site, sender } = await start(t)
  sender.send(1)
  await until(() => site.runs[0]!.length === 1)
  const receipt = sender.nextFrame()
  await clock.advance(1000)
  await receipt
  sender.send(2)
  await until(() => site.runs[0]!.length === 2)
  sender.socket.terminate()
  await until(() => sender.ends.length === 1)
  sender.send(3)

  t.strictSame(await sender.finish(), {
    runs: [[1, 2], [3]], dropped: [], lost: [[2, 'unconfirmed']], ends: ['1006']
  })
})

test('a message that onDrop or onLost sends follows those that have come back', async (t) => {
  const { sender } = await start(t, { script: { 1: crash } }, { onLost: () => sender.send(4) })
  sender.send(1, 2, 3)

  t.strictSame((await sender.finish()).runs, [[1], [2, 3, 4]])
})

test('what comes back is exempt from the limits of the queue', async (t) => {
  const { sender } = await start(t, { script: { 1: crash } }, {
    queue: { maxMessages: 2, policy: 'drop-oldest' }
  })
  sender.send(...range(1, 10))

  t.strictSame(await sender.finish(), {
    runs: [[1], range(2, 10)], dropped: [], lost: [[1, 'failed']], ends: ['1011']
  })
})
