// `next(kind)` selects a message by the same field in `connect`, in `drive` and in a join.
import t, { type Test } from 'tap'
import websock, { createProcedure, defineWebsocketRoute, typed } from '../../src/index.ts'
import { connect, drive } from '../../src/testing/index.ts'
import { buildApp } from '../helpers/server.ts'

type Reply =
  | { type: 'ack', id: number }
  | { event: 'log', type: 'ack' }
  | { event: 'saved', name: string }
  | { type: 'created', event: { title: string } }
  | { type: 'selected', event: { title: string } | null }

const REPLIES: Reply[] = [
  { event: 'log', type: 'ack' }, { type: 'ack', id: 1 }, { event: 'saved', name: 'tea' },
  { type: 'created', event: { title: 'lunch' } }
]

const watch = createProcedure().join({
  message: typed<Reply>(),
  handler (_input, call) {
    for (const reply of REPLIES) call.send(reply)
  }
})
const route = defineWebsocketRoute({
  schema: { websocket: { receive: typed<{ type: 'point' }>(), send: typed<Reply>() } },
  websocketHandler: {
    on: { type: { point: (_message, _state, ws) => ws.push(REPLIES) } },
    procedures: { watch }
  }
})

async function build (t: Test) {
  const { app } = buildApp(t)
  await app.register(websock)
  app.get('/', route)
  return app
}

void t.test('a message without `event` is found by the field of `on`', async (t) => {
  const client = await connect<typeof route>(await build(t), '/')
  client.send({ type: 'point' })
  t.equal((await client.next('ack')).id, 1)
  t.equal((await client.next('saved')).name, 'tea')
  t.equal((await client.next('created')).event.title, 'lunch')
  await client.close()
  await t.rejects(client.next('ack'), /no message with the event or type ack before the end/)
})

void t.test('null in `event` hides no kind, and can still be asked for', async (t) => {
  const cleared: Reply = { type: 'selected', event: null }
  const selection = createProcedure().join({
    message: typed<Reply>(),
    handler (_input, call) {
      for (const reply of [cleared, cleared]) call.send(reply)
    }
  })
  await using driven = await drive(defineWebsocketRoute({
    schema: { websocket: { receive: typed<{ type: 'point' }>() } },
    websocketHandler: { on: { type: { point () {} } }, procedures: { selection } }
  }))
  const room = await driven.api.selection()
  t.strictSame([await room.next('selected'), await room.next(null)], [cleared, cleared])
})

void t.test('the option `field` replaces both fields', async (t) => {
  const client = await connect<typeof route, 'type'>(await build(t), '/', { field: 'type' })
  client.send({ type: 'point' })
  t.strictSame([await client.next('ack'), await client.next('ack')], REPLIES.slice(0, 2))
  await client.close()
  await t.rejects(client.next('saved'), /no message with the type saved before the end/)
})

void t.test('a join follows the same rule with `connect` and with `drive`', async (t) => {
  await using driven = await drive(route)
  const client = await connect<typeof route>(await build(t), '/')
  for (const { api } of [client, driven]) {
    const room = await api.watch()
    const found = [await room.next('ack'), await room.next('saved'), await room.next('created')]
    t.strictSame(found, REPLIES.slice(1))
  }
})
