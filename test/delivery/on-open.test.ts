// A waiting message is sent only into the state for which it was made.
import { connect, type ClientError } from '../../src/client/index.ts'
import { Sender, settle, type Options } from '../helpers/client/sender.ts'
import { replace } from '../helpers/client/simulation.ts'
import { crash, INVALID, Site, type SiteSpec } from '../helpers/client/site.ts'
import { test } from '../helpers/frozen-clock.ts'
import type { Teardown } from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'

type OnOpen = (sender: Sender, index: number) => unknown

const FAILED = [[1, 'failed']]

async function startWith (
  t: Teardown, onOpen: OnOpen, options: Options = {}, spec: SiteSpec = { script: { 1: crash } }
) {
  const site = await Site.start(t, spec)
  let index = 0
  const sender: Sender = new Sender(t, site, {
    scope: () => 'ann', ...options, onOpen: () => onOpen(sender, index++)
  })
  await sender.untilOpen()
  return { site, sender }
}

/** Calls `action` at the first disconnect. */
function whenOffline ({ client }: Sender, action: () => unknown): void {
  const stop = client.subscribe(({ status }) => {
    if (status !== 'waiting') return
    stop()
    action()
  })
}

for (const [name, scope] of Object.entries({ missing: undefined, 'not a function': 'ann' })) {
  test(`connect throws for onOpen if scope is ${name}, and names both remedies`, async (t) => {
    let attempts = 0
    const url = (): string => `ws://127.0.0.1:0/${attempts++}`

    t.throws(() => connect(url, { onOpen () {}, scope } as never), {
      name: 'TypeError', message: /^onOpen needs scope.*return a constant.*use client\.subscribe$/
    })
    await turns()
    t.equal(attempts, 0)
  })
}

test('resends behind the messages of onOpen', async (t) => {
  const { sender } = await startWith(t, (sender) => sender.send(100, 101))
  sender.send(1, 2, 3)

  t.strictSame(await sender.finish(), {
    runs: [[100, 101, 1], [100, 101, 2, 3]], dropped: [], lost: FAILED, ends: ['1011']
  })
})

test('resends behind a call of an async onOpen', async (t) => {
  const logins: unknown[] = []
  const { sender } = await startWith(t, async ({ api }) => logins.push(api.save({ n: 100 })))
  await logins[0]
  sender.send(1, 2)
  await until(() => logins.length === 2)

  t.equal(await logins[1], 100)
  t.strictSame((await sender.finish()).runs, [[100, 1], [100, 2]])
})

test('reports messages and calls as not run if onOpen sends only after an await', async (t) => {
  const { site, sender } = await startWith(t, async (sender) => {
    await Promise.resolve()
    sender.send(100)
  })
  sender.send(1, 2)
  const call = settle(sender.api.save({ n: 3 }))

  t.strictSame(await call, { code: 'lost', sent: false })
  await until(() => site.runs.length === 2)
  t.strictSame(await sender.finish(), {
    runs: [[100, 1], [100]], dropped: [2], lost: FAILED, ends: ['1011']
  })
})

test('an onOpen that sends nothing costs no message', async (t) => {
  const { sender } = await startWith(t, () => {})
  sender.send(1, 2)

  t.strictSame((await sender.finish()).runs, [[1], [2]])
})

test('drops an edit of another document, although the app has returned since', async (t) => {
  let document = 100
  const { sender } = await startWith(t, (sender) => sender.send(document), {
    scope: () => document
  })
  document = 101
  sender.send(document, 1, 2)
  document = 100
  sender.send(3)

  t.strictSame(await sender.finish(), {
    runs: [[100, 101, 1], [100, 3]], dropped: [2], lost: FAILED, ends: ['1011']
  })
})

test('a call with retry is not resent if the app has left its scope since', async (t) => {
  let document = 100
  const { site, sender } = await startWith(t, (sender) => sender.send(document), {
    scope: () => document
  })
  sender.socket.pause()
  document = 101
  sender.send(document)
  const call = settle(sender.api.save({ n: 2 }, { retry: true }))
  document = 100
  sender.send(document)
  await until(() => site.runs[0]?.length === 4)
  // A paused socket would deliver its unread data when it closes.
  sender.socket.removeAllListeners('message').terminate()

  t.strictSame(await call, { code: 'lost', sent: true })
  t.strictSame((await sender.finish()).runs.flat().filter((n) => n === 2), [2])
})

test('of the edits that are queued offline, only those for the open document run', async (t) => {
  let document = 100
  const { sender } = await startWith(t, (sender) => sender.send(document), {
    scope: () => document
  })
  whenOffline(sender, () => {
    sender.send(2)
    document = 101
    sender.send(document, 3)
  })
  sender.send(1)
  await until(() => sender.ends.length > 0)

  t.strictSame(await sender.finish(), {
    runs: [[100, 1], [101, 101, 3]], dropped: [2], lost: FAILED, ends: ['1011']
  })
})

test('a queued message and a call with retry get an error that names scope', async (t) => {
  const errors: ClientError[] = []
  let document = 99
  const { site, sender } = await startWith(t, (sender) => sender.send(++document), {
    scope: () => document,
    onDrop: (_job, error) => errors.push(error)
  })
  whenOffline(sender, () => sender.send(3))
  sender.send(1)
  errors.push(await sender.api.save({ n: 2 }, { retry: true }).catch((error: unknown) => error))
  await until(() => site.runs[1]?.length === 1)

  t.equal(errors.length, 2)
  for (const error of errors) t.match(error, { code: 'lost', sent: false, message: /scope option/ })
  t.strictSame(site.runs, [[100, 1], [101]])
})

test('without onDrop, the warning names scope', async (t) => {
  const warnings: string[] = []
  replace(t, console, 'warn', (text: string) => warnings.push(text))
  let document = 99
  const { sender } = await startWith(t, (sender) => sender.send(++document), {
    scope: () => document,
    onDrop: undefined as never
  })
  sender.send(1, 2)
  await until(() => warnings.length > 0)

  t.match(warnings[0], /scope option/)
})

test('with an unchanged scope, all is sent, whatever onOpen sends', async (t) => {
  const { sender } = await startWith(t, (sender, index) => sender.send(100 + index))
  whenOffline(sender, () => sender.send(4, 101))
  sender.send(1, 2)

  t.equal(await sender.api.save({ n: 3 }, { retry: true }), 3)
  t.strictSame(await sender.finish(), {
    runs: [[100, 1], [101, 2, 3, 4, 101]], dropped: [], lost: FAILED, ends: ['1011']
  })
})

test('only the messages since the last change of scope are sent', async (t) => {
  let document = 'a'
  const { sender } = await startWith(t, () => {}, { scope: () => document })
  whenOffline(sender, () => {
    document = 'b'
    sender.send(3)
    document = 'a'
    sender.send(4)
  })
  sender.send(1, 2)

  t.strictSame(await sender.finish(), {
    runs: [[1], [4]], dropped: [2, 3], lost: FAILED, ends: ['1011']
  })
})

test('a close in onOpen sends nothing into another scope', async (t) => {
  let document = 'a'
  const { sender } = await startWith(t, (sender, index) => index > 0 && sender.close(), {
    scope: () => document
  })
  sender.send(1, 2)
  document = 'b'

  t.strictSame((await sender.finish()).dropped, [2])
})

test('what waits behind an invalid message of onOpen is reported', async (t) => {
  const { sender } = await startWith(t, (sender, index) => {
    sender.send(index === 0 ? 100 : { n: 101, text: INVALID })
  }, { giveUp: { attempts: 3 } })
  sender.send(1, 2)

  await t.rejects(sender.api.save({ n: 3 }, { retry: true }), {
    code: 'lost', message: /the server rejects a message of onOpen/
  })
  t.strictSame(sender.dropped, [2])
})

test('the messages of onOpen are reported, and never resent', async (t) => {
  const { site, sender } = await startWith(t, (sender) => sender.send(100), {}, {
    init: (index) => index === 0 ? crash() : undefined
  })
  sender.send(1)
  await until(() => site.runs.length === 2)

  t.strictSame(await sender.finish(), {
    runs: [[], [100, 1]], dropped: [100], lost: [], ends: ['1011']
  })
})
