// A callback starts a task that sends immediately, and then broadcasts to its own topic.
import t from 'tap'
import { connect } from '../../helpers/client.ts'
import { startRoute, type Teardown } from '../../helpers/server.ts'

/** Runs such a callback, which ends with `finish`, and returns the next `count` messages. */
async function trigger (
  t: Teardown, count: number, finish: (ws: any) => any
): Promise<unknown[]> {
  const server = await startRoute(t, {
    init (_args, ws) { ws.subscribe('room') },
    handleIn (_message, _state, ws) {
      ws.run(() => { ws.send('task') })
      ws.server.websock.broadcast('room', 'broadcast')
      return finish(ws)
    }
  })
  const client = await connect(t, server.url('/'))
  client.send('start')
  const received: unknown[] = []
  while (received.length < count) received.push(await client.next())
  return received
}

void t.test('the broadcast arrives although the callback then unsubscribes', async (t) => {
  t.strictSame(await trigger(t, 2, (ws) => { ws.unsubscribe('room') }), ['task', 'broadcast'])
})

void t.test('without a result, the messages arrive in call order', async (t) => {
  t.strictSame(await trigger(t, 2, () => {}), ['task', 'broadcast'])
  t.strictSame(await trigger(t, 2, (ws) => ws.stop()), ['task', 'broadcast'])
})

void t.test('the broadcast precedes a result, and the task follows it', async (t) => {
  t.strictSame(await trigger(t, 3, (ws) => ws.push('result')), ['broadcast', 'result', 'task'])
})
