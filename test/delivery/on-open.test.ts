// A message is resent only if the new connection starts as the old one did.
import type { Teardown } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'
import { test } from '../pubsub/frozen-clock.ts'
import { Sender, settle } from './sender.ts'
import { crash, Site, type SiteSpec } from './site.ts'

type OnOpen = (sender: Sender, index: number) => unknown

const FAILED = [[1, 'failed']]

async function startWith (t: Teardown, onOpen: OnOpen, spec: SiteSpec = { script: { 1: crash } }) {
  const site = await Site.start(t, spec)
  let index = 0
  const sender: Sender = new Sender(t, site, { onOpen: () => { onOpen(sender, index++) } })
  await sender.untilOpen()
  return { site, sender }
}

test('resends behind the messages of an onOpen that sends the same again', async (t) => {
  const { sender } = await startWith(t, (sender) => sender.send(100, 101))
  sender.send(1, 2, 3)

  t.strictSame(await sender.finish(), {
    runs: [[100, 101, 1], [100, 101, 2, 3]], dropped: [], lost: FAILED, ends: ['1011']
  })
})

test('the same call in onOpen counts as the same, although its ref differs', async (t) => {
  const logins: unknown[] = []
  const { sender } = await startWith(t, ({ api }) => logins.push(api.save({ n: 100 })))
  await logins[0]
  sender.send(1, 2)
  await until(() => logins.length === 2)

  t.equal(await logins[1], 100)
  t.strictSame((await sender.finish()).runs, [[100, 1], [100, 2]])
})

const DIFFERENT_STARTS: Record<string, { onOpen: OnOpen, second: number[] }> = {
  'another message': { onOpen: (sender, index) => sender.send(100 + index), second: [101] },
  'one more message': {
    onOpen: (sender, index) => sender.send(...[100, 101].slice(0, index + 1)), second: [100, 101]
  },
  'another order': {
    onOpen: (sender, index) => sender.send(100 + index, 101 - index), second: [101, 100]
  },
  'nothing the second time': { onOpen: (sender, index) => index || sender.send(100), second: [] },
  'nothing at all': { onOpen: () => {}, second: [] },
  'only after an await': {
    onOpen: (sender) => Promise.resolve().then(() => sender.send(100)), second: [100]
  }
}

for (const [name, { onOpen, second }] of Object.entries(DIFFERENT_STARTS)) {
  test(`reports messages and calls as not run if onOpen sends ${name}`, async (t) => {
    const { site, sender } = await startWith(t, onOpen)
    sender.send(1, 2)
    const call = settle(sender.api.save({ n: 3 }))

    t.strictSame(await call, { code: 'lost', sent: false })
    await until(() => site.runs.length === 2)
    const { runs, ...reports } = await sender.finish()
    t.strictSame(runs[1], second)
    t.strictSame(reports, { dropped: [2], lost: FAILED, ends: ['1011'] })
  })
}

test('nothing is resent if a later message restores the state of onOpen', async (t) => {
  const { sender } = await startWith(t, (sender) => sender.send(100))
  sender.send(101, 1, 2, 100)
  await until(() => sender.dropped.length === 2)

  t.strictSame(await sender.finish(), {
    runs: [[100, 101, 1], [100]], dropped: [2, 100], lost: FAILED, ends: ['1011']
  })
})

test('a call with retry is resent however the connection starts', async (t) => {
  const { site, sender } = await startWith(t, (sender, index) => sender.send(100 + index))
  sender.send(1)

  t.equal(await sender.api.save({ n: 2 }, { retry: true }), 2)
  t.strictSame(site.runs, [[100, 1], [101, 2]])
})

test('a message that was never written is sent however the connection starts', async (t) => {
  const { sender } = await startWith(t, (sender, index) => sender.send(100 + index))
  sender.client.subscribe(({ status }) => { if (status === 'waiting') sender.send(3) })
  sender.send(1, 2)

  t.strictSame(await sender.finish(), {
    runs: [[100, 1], [101, 3]], dropped: [2], lost: FAILED, ends: ['1011']
  })
})

test('the messages of onOpen are reported, and never resent', async (t) => {
  const { site, sender } = await startWith(t, (sender) => sender.send(100), {
    init: (index) => index === 0 ? crash() : undefined
  })
  sender.send(1)
  await until(() => site.runs.length === 2)

  t.strictSame(await sender.finish(), {
    runs: [[], [100, 1]], dropped: [100], lost: [], ends: ['1011']
  })
})
