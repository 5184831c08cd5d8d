import { once } from 'node:events'
import type { Socket } from 'node:net'
import type { Test } from 'tap'
import websock, { type WebsocketOptions, type WebsockOptions } from '../../src/index.ts'
import { test, type FrozenClock } from '../helpers/frozen-clock.ts'
import { connectRaw, handshake } from '../helpers/raw.ts'
import { buildApp, listen } from '../helpers/server.ts'
import { gate, turns } from '../helpers/until.ts'

interface Setup {
  readonly plugin?: WebsockOptions
  readonly route?: WebsocketOptions
  /** Whether an async hook precedes the plugin, which then learns the route late. */
  readonly hasEarlierHook?: boolean
}

/** Sends an upgrade whose hook never ends. `socket` is the server's side. */
async function startUpgrade (t: Test, { plugin = {}, route = {}, hasEarlierHook }: Setup = {}) {
  const { app } = buildApp(t)
  if (hasEarlierHook === true) app.addHook('onRequest', turns)
  await app.register(websock, plugin)
  const hook = gate()
  app.get('/', {
    preHandler (_request, _reply, _done) { hook.open() },
    websocketOptions: route,
    websocketHandler: {}
  })
  const { port } = await listen(app)
  const accepted = once(app.server, 'connection') as Promise<[Socket]>
  const client = await connectRaw(t, port, { allowHalfOpen: true })
  client.write(handshake('/'))
  await hook.opened
  const [socket] = await accepted
  return { client, socket }
}

/** An expired timeout yields once more, with a timer that stays real. */
async function pass (clock: FrozenClock, ms: number): Promise<void> {
  await clock.advance(ms)
  await new Promise((resolve) => { setTimeout(resolve, 0) })
}

const TIMEOUTS: ReadonlyArray<readonly [title: string, ms: number, Setup]> = [
  ['10 s by default', 10_000, {}],
  ["the plugin's long upgradeTimeoutMs", 150_000, { plugin: { upgradeTimeoutMs: 150_000 } }],
  ["the route's longer upgradeTimeoutMs", 20_000, { route: { upgradeTimeoutMs: 20_000 } }],
  ...[500, 20_000].map((ms) => [
    `the route's ${ms} ms behind an earlier hook`,
    ms,
    { route: { upgradeTimeoutMs: ms }, hasEarlierHook: true }
  ] as const)
]

for (const [title, ms, setup] of TIMEOUTS) {
  test(`a hook that hangs causes a 503 after ${title}`, async (t, clock) => {
    const { client, socket } = await startUpgrade(t, setup)
    await pass(clock, ms - 1)
    t.equal(socket.writableEnded, false)
    await pass(clock, 1)
    t.equal(socket.writableEnded, true)
    await client.until(({ status }) => status === 503)
  })
}

for (const [ms, route] of [[5_000, {}], [40_000, { closeTimeoutMs: 40_000 }]] as const) {
  test(`a rejected client can keep its socket open for ${ms} ms`, async (t, clock) => {
    const { socket } = await startUpgrade(t, { route })
    await pass(clock, 10_000)
    await pass(clock, ms - 1)
    t.equal(socket.destroyed, false)
    await pass(clock, 1)
    t.equal(socket.destroyed, true)
  })
}

test('a stall of the server does not count towards upgradeTimeoutMs', async (t, clock) => {
  const { socket } = await startUpgrade(t)
  await clock.stall(60_000)
  await pass(clock, 9_000)
  t.equal(socket.writableEnded, false)
  await pass(clock, 1_000)
  t.equal(socket.writableEnded, true)
})
