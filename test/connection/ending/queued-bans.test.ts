// A client cannot outrun a queued ban by disconnecting.
import t from 'tap'
import { WebSocket } from 'ws'
import { connect } from '../../../src/client/index.ts'
import { connectAndSend } from '../../helpers/client.ts'
import { startRoute, type Handler } from '../../helpers/server.ts'
import { gate, turns, until } from '../../helpers/until.ts'

/** Starts a route whose first message runs until `release`, and whose `callback` bans. */
async function start (t: Parameters<typeof startRoute>[0], callback: keyof Handler) {
  const slow = gate()
  const terminated = gate()
  const handled: string[] = []
  const { app, url } = await startRoute(t, {
    init (_args, ws) { ws.subscribe('user') },
    async handleIn ({ data }) {
      handled.push(String(data))
      await slow.opened
    },
    [callback]: (_input: unknown, _state: unknown, ws: any) => ws.stop('normal', 4403),
    terminate: terminated.open
  })
  /** Resolves when the connection has noticed the disconnect, and has then handled its queue. */
  async function release (): Promise<void> {
    await until(() => app.websock.stats().topics === 0)
    slow.open()
    await terminated.opened
  }
  return { websock: app.websock, url: url('/'), handled, release }
}

for (const callback of ['handleInfo', 'handlePresence'] as const) {
  void t.test(`a stop in a queued ${callback} drops the later messages`, async (t) => {
    const { websock, url, handled, release } = await start(t, callback)
    const client = await connectAndSend(t, url, 'slow')
    await until(() => handled.length === 1)
    if (callback === 'handleInfo') websock.publish('user', 'banned')
    else websock.track('user', 'another session')
    await turns()
    client.send('spam')
    client.close()
    await release()
    t.strictSame(handled, ['slow'])
  })
}

void t.test('the client learns that its messages behind the ban were not handled', async (t) => {
  const { websock, url, handled, release } = await start(t, 'handleInfo')
  const reported: unknown[] = []
  const client = connect(url, {
    WebSocket,
    onDrop: (message) => reported.push([message, 'dropped']),
    onLost: (message, reason) => reported.push([message, reason])
  })
  client.send('slow')
  await until(() => handled.length === 1)
  websock.publish('user', 'banned')
  await turns()
  client.send('spam')
  client.close()
  await release()
  await until(() => reported.length > 0)
  t.strictSame([handled.length, reported], [1, [['spam', 'dropped']]])
})
