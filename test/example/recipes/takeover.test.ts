import t from 'tap'
import { sendJson } from '../../helpers/client.ts'
import { apiOf, openClient, untilClosed, type AnyClient } from '../../helpers/client/open-client.ts'
import { startPlugin } from '../../helpers/example/plugins.ts'
import { startProxy } from '../../helpers/proxy.ts'
import type { Teardown } from '../../helpers/server.ts'
import { errorOf } from '../../helpers/until.ts'

const ENDED = { code: 4409, reason: 'the session has ended' }

/** Starts the server, and Ann's laptop behind a proxy. */
async function start (t: Teardown) {
  const server = await startPlugin(t, 'recipes/takeover')
  const proxy = await startProxy(t, server.port)
  async function play (port: number): Promise<AnyClient> {
    const response = await sendJson(server.http('/sessions'), 'POST', { name: 'ann' })
    const { session } = await response.json() as { session: string }
    return openClient(t, `ws://127.0.0.1:${port}/ws/game?name=ann&session=${session}`)
  }
  const laptop = await play(proxy.port)
  await walk(laptop)
  return { server, proxy, laptop, playOnPhone: () => play(server.port) }
}

const walk = (client: AnyClient) => apiOf(client).walk(undefined, { retry: true })

void t.test('a new device replaces the connection and continues with its state', async (t) => {
  const { laptop, playOnPhone } = await start(t)
  t.strictSame(await walk(await playOnPhone()), { steps: 2 })
  t.strictSame(await untilClosed(laptop), { code: 1008, reason: 'replaced' })
})

void t.test('a page that reconnects continues with its state', async (t) => {
  const { proxy, laptop } = await start(t)
  proxy.cut()
  t.strictSame(await walk(laptop), { steps: 2 })
})

void t.test('a laptop that wakes up does not take over from the phone', async (t) => {
  const { server, proxy, laptop, playOnPhone } = await start(t)
  proxy.blackHole()
  const phone = await playOnPhone()
  await walk(phone)

  proxy.cut()
  t.strictSame(await untilClosed(laptop), ENDED)
  t.strictSame(await walk(phone), { steps: 3 })
  t.strictSame(server.logs, [])
})

void t.test('an invalid request leaves the state unchanged', async (t) => {
  const { laptop } = await start(t)
  t.match(await errorOf(apiOf(laptop).fly()), { statusCode: 400 })
  t.strictSame(await walk(laptop), { steps: 2 })
})

void t.test('a restart ends the sessions', async (t) => {
  const { proxy, laptop } = await start(t)
  proxy.targetPort = (await startPlugin(t, 'recipes/takeover')).port
  proxy.cut()
  t.strictSame(await untilClosed(laptop), ENDED)
})
