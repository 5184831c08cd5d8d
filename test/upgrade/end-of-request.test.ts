// The onResponse hooks release what a hook has acquired, once, however the upgrade ends.
import type { FastifyRequest } from 'fastify'
import type { Test } from 'tap'
import { drive } from '../../src/testing/index.ts'
import { connect, refused } from '../helpers/client.ts'
import { test } from '../helpers/frozen-clock.ts'
import { collectGarbage } from '../helpers/memory.ts'
import { headOf } from '../helpers/polling/server.ts'
import { statusError } from '../helpers/procedures/server.ts'
import { connectRaw, handshake } from '../helpers/raw.ts'
import { echo, startServer } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'
import { lendToHandlers } from './lend-to-handlers.ts'

const UPGRADE_TIMEOUT_MS = 1000
const REQUESTS = { WebSocket: handshake('/'), polling: `${headOf(5)}open ` }

/** `statuses` has an entry for each call of the onResponse hook. */
async function start (t: Test, route: object) {
  const statuses: number[] = []
  const websock = {
    longPolling: true, upgradeTimeoutMs: UPGRADE_TIMEOUT_MS, drain: { timeoutMs: 50 }
  }
  const server = await startServer(t, (app) => {
    lendToHandlers(app)
    app.addHook('onResponse', async (_request, reply) => { statuses.push(reply.statusCode) })
    app.get('/', { websocketHandler: echo, ...route })
  }, { websock })
  return { ...server, statuses }
}

const INITS: Record<string, (ws: any) => unknown> = {
  returns: (ws) => ws.ok(),
  stops: (ws) => ws.stop(),
  throws: () => { throw statusError(403) }
}

for (const [name, finish] of Object.entries(INITS)) {
  test(`onResponse runs once if a synchronous init ${name}`, async (t) => {
    const init = (_args: unknown, ws: unknown): unknown => finish(ws)
    const { app, url, statuses } = await start(t, { websocketHandler: { init } })
    const client = await connect(t, url('/'))
    await until(() => statuses.length > 0)
    client.close()
    await until(() => app.websock.connections.size === 0)
    await turns()
    t.strictSame(statuses, [101])
  })

  test(`onResponse waits until an async init ${name}, even if the client has left`, async (t) => {
    const lookup = gate()
    const init = (_args: unknown, ws: unknown): unknown => lookup.opened.then(() => finish(ws))
    const { app, url, statuses } = await start(t, { websocketHandler: { init } })
    const client = await connect(t, url('/'))
    client.socket.terminate()
    await until(() => app.websock.stats().routes['/']?.connections.opening === 0)
    await turns()
    t.strictSame(statuses, [])
    lookup.open()
    await until(() => statuses.length > 0)
    await turns()
    t.strictSame(statuses, [101])
  })
}

test('the connection outlives an onResponse hook that fails', async (t) => {
  const { url, logs } = await start(t, { onResponse: async () => { throw new Error('no pool') } })
  t.equal(await (await connect(t, url('/'))).ask('hello'), 'hello')
  t.strictSame(logs.map(({ err }) => err?.message), ['no pool'])
})

test("the connection outlives a 'finish' listener that throws", async (t) => {
  const { url, logs } = await start(t, {
    async onRequest (_request: unknown, { raw }: any) {
      raw.on('finish', () => { throw new Error('no audit log') })
    }
  })
  t.equal(await (await connect(t, url('/'))).ask('hello'), 'hello')
  t.strictSame(logs.map(({ msg }) => msg), ['a listener of an upgrade response failed'])
})

test('onResponse runs if drive supplies the state', async (t) => {
  const route = { websocketHandler: { ...echo } }
  const { app, statuses } = await start(t, route)
  await using driven = await drive(route, { app, state: 'preset' })
  await until(() => statuses.length > 0)
  t.strictSame([driven.state, statuses], ['preset', [101]])
})

test('onResponse runs once for a rejection', async (t) => {
  const { app, url, statuses } = await start(t, { preHandler: () => { throw statusError(401) } })
  await refused(url('/'))
  await until(() => app.websock.stats().upgradesPending === 0)
  await turns()
  t.strictSame(statuses, [401])
})

for (const phase of ['onRequest', 'preHandler', 'onSend']) {
  for (const outcome of ['continues', 'throws']) {
    test(`onResponse follows ${phase} if it ${outcome} too late`, async (t, clock) => {
      let hook = { entered: gate(), released: gate() }
      const { app, port, statuses } = await start(t, {
        async [phase] () {
          hook.entered.open()
          await hook.released.opened
          if (outcome === 'throws') throw statusError(401)
        }
      })
      for (const [transport, request] of Object.entries(REQUESTS)) {
        for (const status of [499, 503]) {
          hook = { entered: gate(), released: gate() }
          const client = (await connectRaw(t, port)).write(request)
          await hook.entered.opened
          await turns()
          if (status === 503) await clock.advance(UPGRADE_TIMEOUT_MS)
          else client.socket.resetAndDestroy()
          await until(() => app.websock.stats().upgradesPending === 0)
          t.strictSame(statuses, [], 'the hook may still use the resource')
          hook.released.open()
          await until(() => statuses.length > 0)
          await turns()
          t.strictSame(statuses.splice(0), [status], transport)
        }
      }
    })
  }
}

for (const isAsync of [false, true]) {
  test(`an idle connection keeps no request, with ${isAsync ? 'an async' : 'a sync'} init`,
    async (t) => {
      const references: Array<WeakRef<object>> = []
      const { url, statuses } = await start(t, {
        async onRequest (request: FastifyRequest, reply: { raw: object }) {
          for (const part of [request, request.raw, reply, reply.raw]) {
            references.push(new WeakRef(part))
          }
        },
        websocketHandler: { ...echo, init: () => isAsync ? turns() : undefined }
      })
      const client = await connect(t, url('/'))
      await until(() => statuses.length > 0)
      await turns()
      await collectGarbage()
      t.strictSame(references.map((each) => each.deref() !== undefined), Array(4).fill(false))
      t.equal(await client.ask('hello'), 'hello')
    })
}
