// Ends a connection with every cause, and with every pair of causes.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import root, { type Test } from 'tap'
import { exactTest, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { text } from '../../helpers/raw.ts'
import { TOKEN } from '../../helpers/shutdown.ts'
import { turns } from '../../helpers/until.ts'
import { CAUSES, Scene, STEP_MS, type Cause } from './causes.ts'

const README = join(import.meta.dirname, '../../../src/server/connection/ending/README.md')
const QUEUE = ['first', 'second']
const causes = Object.entries(CAUSES)
const whileBusy = causes.filter(([, { only }]) => only !== 'idle')

void root.test('the README has the table that is tested', async (t) => {
  const blocks = readFileSync(README, 'utf8').split('\n\n')
  const rows = blocks.find((block) => block.startsWith('| Cause'))!.split('\n').slice(2)
  const shown = rows.map((row) => {
    const [cause, reason, , queue, reply] = row.split('|').slice(1).map((cell) => cell.trim())
    return [cause, reason, queue, reply]
  })
  t.strictSame(shown, causes.map(([name, { reason, queue, replies }]) =>
    [name, `\`${reason}\``, queue, replies === true ? 'yes' : 'no']))
})

/** Like `exactTest`, and `Date.now()` follows the clock. */
function test (title: string, run: Parameters<typeof exactTest>[1]): void {
  exactTest(title, (t, clock) => {
    const offsetMs = Date.now() - performance.now()
    t.capture(Date, 'now', () => offsetMs + performance.now())
    return run(t, clock)
  })
}

for (const hasReceipts of [false, true]) {
  const client = hasReceipts ? 'a client with receipts' : 'a plain client'

  test(`each cause ends an idle connection of ${client}`, async (t, clock) => {
    for (const [name, cause] of causes.filter(([, { only }]) => only !== 'busy')) {
      if (cause.hasReceipts === !hasReceipts) continue
      const scene = await start(t, clock, [cause], hasReceipts)
      await fire(scene, cause)
      await scene.finish(cause.endsInput !== true)
      t.strictSame([scene.reasons, scene.client.closeCode], [[cause.reason], cause.code], name)
    }
  })

  test(`each cause ends a busy connection of ${client}`, async (t, clock) => {
    for (const [name, cause] of whileBusy) {
      if (cause.hasReceipts === !hasReceipts) continue
      const scene = await startBusy(t, clock, [cause], hasReceipts)
      await fire(scene, cause)
      const queue = hasReceipts && cause.waitsForTurn === true ? 'dropped' : cause.queue
      await check(t, scene, name, { ...cause, queue }, cause.endsInput !== true)
    }
  })
}

test('a shutdown starts no message that a rejected frame hands back', async (t, clock) => {
  const rejected = CAUSES['A rejected frame']!
  const scene = await startBusy(t, clock, [rejected], true)
  await fire(scene, rejected)
  await fire(scene, causes.find(([, { isPlan }]) => isPlan)![1])
  await check(t, scene, 'the queue goes back', { ...rejected, queue: 'dropped' }, true)
})

for (const [firstName, first] of whileBusy) {
  test(`${firstName}, followed by each other cause`, async (t, clock) => {
    for (const [name, second] of whileBusy) {
      if (second === first || (first.endsInput === true && second.needsInput === true)) continue
      if (first.waitsForTurn === true && !canFollowPause(second)) continue
      if (first.isDeadline === true && second.isDeadline === true) continue
      const scene = await startBusy(t, clock, [first, second], needsReceipts(first, second))
      await fire(scene, first)
      await fire(scene, second)
      const isListening = first.endsInput !== true && second.needsInput !== true
      await check(t, scene, name, combine(first, second), isListening)
    }
  })

  if (first.isImmediate !== true) continue
  test(`${firstName}, with each other cause in the same tick`, async (t, clock) => {
    for (const [name, second] of whileBusy) {
      // A client cannot act inside a tick of the server.
      if (second === first || second.needsInput === true) continue
      const scene = await startBusy(t, clock, [first, second], needsReceipts(first, second))
      first.fire(scene)
      await fire(scene, second)
      await check(t, scene, name, first, true)
    }
  })
}

/** While it reads nothing, the server sees no frame, and takes no client for dead. */
function canFollowPause ({ needsInput, reason }: Cause): boolean {
  return needsInput !== true && reason !== 'timeout'
}

function needsReceipts (...inOrder: Cause[]): boolean {
  return inOrder.some(({ hasReceipts }) => hasReceipts)
}

/** The first cause decides, unless it is a plan or waits. The second can only drop more. */
function combine (first: Cause, second: Cause): Cause {
  if (first.waitsForTurn === true) return second.isPlan === true ? first : second
  if (second.waitsForTurn === true && first.isPlan !== true) return first
  if (first.isPlan === true) {
    // In a shutdown, its own time limit takes the place of `callbackTimeoutMs`.
    return second.isPlan === true || second.only === 'busy' ? first : second
  }
  if (first.queue === 'handled') {
    if (second.dropsBacklog !== true && second.isDeadline !== true) return first
    // Only after a FIN can the client still read why it gets no more replies.
    const code = first.replies === true ? second.code : first.code
    const queue = second.isDeadline === true ? 'handled' : 'dropped'
    return { ...first, code, queue, replies: undefined }
  }
  if (first.replies !== true) return first
  // The close frame still waits for the reply. Subscriptions and infos have ended.
  if (second.isPlan === true || second.needsOpen === true) return first
  const isByClient = second.needsInput === true || second.reason === 'timeout'
  const endsSocket = second.endsInput === true && isByClient && !second.replies
  // No final receipt can hand the queue back to a client that has left.
  const queue = second.reason === 'remote' && second.needsInput === true ? 'handled' : 'dropped'
  return { ...first, queue, replies: undefined, code: endsSocket ? second.code : first.code }
}

async function start (t: Test, clock: FrozenClock, inOrder: Cause[], hasReceipts: boolean) {
  let ms = 0
  const options = inOrder.map((cause) => cause.options?.(ms += STEP_MS))
  return await new Scene(clock).start(t, Object.assign({}, ...options), hasReceipts)
}

/** Starts a write, and queues two messages after it. */
async function startBusy (...args: Parameters<typeof start>) {
  const scene = await start(...args)
  await scene.client.send(text('write'), ...QUEUE.map((message) => text(message)))
  return scene
}

async function fire (scene: Scene, cause: Cause): Promise<void> {
  await cause.fire(scene)
  await turns()
}

async function check (t: Test, scene: Scene, name: string, expected: Cause, isListening: boolean) {
  const { unhandled } = await scene.finish(isListening)
  const receipt = scene.texts.findLast((data) => data.startsWith(TOKEN) && data.includes('begun'))
  const begun = receipt === undefined ? undefined : JSON.parse(receipt.slice(TOKEN.length)).begun
  const handled = expected.queue === 'handled' ? ['write', ...QUEUE] : ['write']
  t.strictSame({
    reasons: scene.reasons,
    code: scene.client.closeCode,
    handled: scene.handled,
    hasReply: scene.texts.includes('got write')
  }, {
    reasons: [expected.reason],
    code: expected.code,
    handled,
    hasReply: expected.replies === true
  }, name)
  if (begun !== undefined) t.equal(begun, handled.length, `${name}: the final receipt`)
  else t.equal(unhandled, 1 + QUEUE.length - handled.length, `${name}: what is dropped is counted`)
}
