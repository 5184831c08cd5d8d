import t from 'tap'
import type { LogLine, Teardown } from '../helpers/server.ts'
import { fail, start, statusError, strictKind, type Callback } from './helpers.ts'

const accept: Callback = (_message, _state, ws) => ws.reply()
const messagesOf = (logs: readonly LogLine[]): string[] => logs.map(({ msg }) => msg)

for (const event of ['buy', 'open', 'unknown']) {
  void t.test(`a string ref that is too long gets 400 for \`${event}\``, async (t) => {
    const receive = { anyOf: ['buy', 'open', 'state'].map((kind) => strictKind(kind)) }
    const { peer } = await start(t, { requests: { buy: accept }, joins: { open: accept }, receive })
    const ref = 'x'.repeat(65)
    const { $reply, error } = await peer.ask({ event, ref })
    t.strictSame([$reply, error.statusCode, error.code], [ref, 400, 'FST_WEBSOCK_INVALID_MESSAGE'])
    t.strictSame(await peer.rest(), [], 'the connection stays open')
  })
}

void t.test('warns at startup of an optional field that the library replaces', async (t) => {
  const withOptional = (event: string, ...names: string[]): object => ({
    type: 'object',
    properties: { event: { const: event }, ...Object.fromEntries(names.map((name) => [name, {}])) },
    required: ['event']
  })
  const members = [
    withOptional('buy', 'ref', 'since'),
    withOptional('open', 'since'),
    withOptional('hint', 'ref', 'since'),
    withOptional('state')
  ]
  const { logs } = await start(t, {
    receive: { anyOf: members }, requests: { buy: accept }, joins: { open: accept }
  })
  t.strictSame(logs.map(({ level, msg }) => [level, /declares (.*), but/.exec(msg)?.[1]]), [
    [40, '`ref` for `replies.buy`'], [40, '`since` for `joins.open`']
  ])
})

function startWithTasks (t: Teardown) {
  return start(t, {
    requests: {
      work (_message, _state, ws) {
        ws.run((signal: AbortSignal) => new Promise((resolve) => { signal.onabort = resolve }))
        return ws.reply()
      },
      refuse ({ topic }, _state, ws) {
        if (topic !== undefined) ws.subscribe(topic)
        throw statusError(403)
      },
      refuseLater ({ topic }, _state, ws) {
        ws.subscribe(topic)
        return ws.replyLater(async () => fail(statusError(403)))
      }
    }
  })
}

void t.test('warns once when a rollback removes a subscription while a task runs', async (t) => {
  const { peer, logs } = await startWithTasks(t)
  await peer.ask({ event: 'work' })
  for (const topic of 'ab') await peer.ask({ event: 'refuse', topic })
  t.equal(logs.length, 1)
  t.match(logs[0], { level: 40, msg: /subscriptions were removed while a task was running/ })
})

void t.test('does not warn without another task, or without a subscription', async (t) => {
  const { peer, logs } = await startWithTasks(t)
  await peer.ask({ event: 'refuse', topic: 'a' })
  await peer.ask({ event: 'refuseLater', topic: 'a' })
  await peer.ask({ event: 'work' })
  await peer.ask({ event: 'refuse' })
  t.strictSame(messagesOf(logs), [])
})
