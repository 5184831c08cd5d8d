// Runs the advice of the guide "Client" on audio, game input and cursors.
import t, { type Test } from 'tap'
import { typed } from '../../../src/index.ts'
import { apiOf, openClient } from '../../helpers/example/plugins.ts'
import { evaluateBlock, procedure } from '../../helpers/manual/procedure-blocks.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { startUntyped } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

/** Connects the guide's client, with options for its queue, and takes it offline. */
async function goOffline (t: Test, queue = {}) {
  const received: unknown[] = []
  const { port } = await startUntyped(t, {
    schema: { websocket: { receive: typed() } },
    websocketHandler: {
      handleIn ({ x }) { received.push(x) },
      procedures: { save: procedure.mutation({ handler () { received.push('save') } }) }
    }
  })
  const proxy = await startProxy(t, port)
  const connect = () => openClient(t, `ws://127.0.0.1:${proxy.port}/`, { queue })
  const { client, sendCursor } = await evaluateBlock(
    'guides/client', 'sendCursor', '{ client, sendCursor }', { connect }
  )
  await until(() => client.getSnapshot().status === 'open')
  proxy.disconnect()
  await until(() => client.getSnapshot().status !== 'open')
  const save = () => apiOf(client).save(undefined, { retry: true })
  return { client, sendCursor, save, proxy, received }
}

void t.test('cursors that move while the client is offline displace no call', async (t) => {
  const { sendCursor, save, proxy, received } = await goOffline(t)
  const first = save()
  for (let x = 0; x < 2000; x++) sendCursor(x, 0)
  proxy.reconnect()
  await Promise.all([first, save()])
  sendCursor(2000, 0)
  await until(() => received.includes(2000))
  t.strictSame(received, ['save', 'save', 2000])
})

void t.test('drop-oldest keeps the newest frames, and evicts a call with retry', async (t) => {
  const queue = { maxMessages: 50, policy: 'drop-oldest' }
  const { client, save, proxy, received } = await goOffline(t, queue)
  const saved = save()
  const frames = Array.from({ length: 60 }, (_, x) => x)
  for (const x of frames) client.send({ x })
  await t.rejects(saved, { code: 'dropped' })
  proxy.reconnect()
  await until(() => received.includes(59))
  t.strictSame(received, frames.slice(-50))
})
