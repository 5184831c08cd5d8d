// A callback starts a task that sends immediately, and then broadcasts to its own topic.
import t from 'tap'
import { typed } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { startUntyped, type Teardown } from '../helpers/server.ts'

/** Joins the room, sends `message`, and returns a summary of the next `count` messages. */
async function trigger (
  t: Teardown, message: object, count: number, finish: (ws: any) => unknown
): Promise<unknown[]> {
  const announce = (_message: unknown, _state: unknown, ws: any): unknown => {
    ws.run(() => { ws.send({ text: 'task' }) })
    ws.server.websock.broadcast('room', { text: 'broadcast' })
    return finish(ws)
  }
  const server = await startUntyped(t, {
    schema: {
      websocket: {
        receive: typed(), send: typed(), joins: { enter: typed() }, replies: { request: typed() }
      }
    },
    websocketHandler: {
      on: {
        type: {
          enter (_message, _state, ws) {
            ws.subscribe('room')
            return ws.reply({})
          },
          plain: announce,
          request: announce,
          last: (_message, _state, ws) => ws.push({ text: 'last' })
        }
      }
    }
  })
  const client = await connect(t, server.url('/'))
  await client.ask(JSON.stringify({ type: 'enter', ref: 1 }))
  for (const each of [message, { type: 'last' }]) client.socket.send(JSON.stringify(each))
  const received: unknown[] = []
  while (received.length < count) {
    const next = await client.nextJson() as { text?: string }
    received.push(next.text ?? Object.keys(next)[0])
  }
  return received
}

void t.test('the broadcast arrives although the callback then unsubscribes', async (t) => {
  const received = await trigger(t, { type: 'plain' }, 3, (ws) => { ws.unsubscribe('room') })
  t.strictSame(received, ['task', 'broadcast', '$ended'])
})

void t.test('without a result, the messages arrive in call order', async (t) => {
  t.strictSame(await trigger(t, { type: 'plain' }, 2, () => {}), ['task', 'broadcast'])
  t.strictSame(await trigger(t, { type: 'plain' }, 2, (ws) => ws.stop()), ['task', 'broadcast'])
})

void t.test('the broadcast precedes the reply, also if that is an error', async (t) => {
  const request = { type: 'request', ref: 2 }
  const fail = (): never => { throw new Error('failed') }
  t.strictSame(await trigger(t, request, 3, (ws) => ws.reply(1)), ['broadcast', '$reply', 'task'])
  t.strictSame(await trigger(t, request, 3, fail), ['broadcast', '$reply', 'task'])
})
