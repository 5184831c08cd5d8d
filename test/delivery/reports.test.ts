// How the application learns of a loss.
import { range, Sender, start, type Options } from '../helpers/client/sender.ts'
import { replace } from '../helpers/client/simulation.ts'
import { crash, INVALID, Site } from '../helpers/client/site.ts'
import { test } from '../helpers/frozen-clock.ts'
import type { Teardown } from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'

const WARNING = 'fastify-websock: messages may not have been handled; set onDrop and onLost'
const NO_CALLBACKS = { onDrop: undefined, onLost: undefined } as unknown as Options

function watchWarnings (t: Teardown): unknown[] {
  const warnings: unknown[] = []
  replace(t, console, 'warn', (...args: unknown[]) => warnings.push(args))
  return warnings
}

test('onLost and onDrop receive the very objects that were sent', async (t) => {
  const warnings = watchWarnings(t)
  const reported: unknown[] = []
  const report = (message: unknown): unknown => reported.push(message)
  const { sender } = await start(t, { script: { 1: (ws) => ws.stop(new Error('banned'), 4403) } }, {
    onDrop: report, onLost: report
  })
  const jobs = [{ n: 1 }, { n: 2 }]
  sender.send(...jobs)
  await until(() => reported.length === 2)

  t.equal(reported[0], jobs[0])
  t.equal(reported[1], jobs[1])
  t.strictSame(warnings, [])
})

test('a callback that throws goes to onError, and the other reports follow', async (t) => {
  const errors: unknown[] = []
  const { sender } = await start(t, { script: { 1: (ws) => ws.stop(new Error('banned'), 4403) } }, {
    onLost: crash, onError: (error) => errors.push(error)
  })
  sender.send(1, 2)

  t.strictSame((await sender.finish()).dropped, [2])
  t.strictSame(errors, [new Error('cannot save')])
})

test('without callbacks, one warning counts the losses, and shows no message', async (t) => {
  const warnings = watchWarnings(t)
  const { sender } = await start(t, {
    script: { 1: (ws) => ws.stop(new Error('banned'), 4403) }
  }, NO_CALLBACKS)
  sender.send(...range(1, 100))
  await until(() => !sender.hasSocket)

  t.strictSame(warnings, [[WARNING, { failed: 1, dropped: 99 }]])
})

test('it warns at most once a minute, with the counts so far', async (t, clock) => {
  const warnings = watchWarnings(t)
  const { sender } = await start(t, {}, NO_CALLBACKS)
  const sendInvalid = async (): Promise<void> => {
    const before = sender.ends.length
    sender.send({ n: 1, text: INVALID })
    await until(() => sender.ends.length > before)
    await sender.untilOpen()
  }

  await sendInvalid()
  await clock.advance(59_999)
  await sendInvalid()
  t.strictSame(warnings, [[WARNING, { invalid: 1 }]])
  await clock.advance(1)
  await sendInvalid()
  t.strictSame(warnings, [[WARNING, { invalid: 1 }], [WARNING, { invalid: 3 }]])
})

test('with only onDrop, a lost message causes the warning', async (t) => {
  const warnings = watchWarnings(t)
  const { sender } = await start(t, { script: { 1: crash } }, {
    onLost: undefined
  } as unknown as Options)
  sender.send(1, 2)

  t.strictSame((await sender.finish()).dropped, [])
  t.strictSame(warnings, [[WARNING, { failed: 1 }]])
})

test('an eviction by queue.policy causes no warning', async (t) => {
  const warnings = watchWarnings(t)
  const site = await Site.start(t)
  const sender = new Sender(t, site, {
    ...NO_CALLBACKS, queue: { maxMessages: 1, policy: 'drop-oldest' }
  })
  sender.send(1, 2)
  await site.untilReceived(1)
  await turns()

  t.strictSame([site.runs, warnings], [[[2]], []])
  sender.close()
  await until(() => !sender.hasSocket)
})
