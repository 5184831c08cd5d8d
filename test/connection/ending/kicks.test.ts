import t, { type Test } from 'tap'
import { z } from 'zod'
import { connect } from '../../helpers/client.ts'
import { aborted, procedure, start, type RouteSpec } from '../../helpers/procedures/server.ts'
import { openRaw, text, wireUntilClose } from '../../helpers/raw.ts'
import { startRoute } from '../../helpers/server.ts'
import { gate, turns, until } from '../../helpers/until.ts'

const kick = (ws: any): void => { ws.server.websock.ref(ws.id).close(4401, 'kicked') }

/** Sends all calls in one packet. Resolves with the frames, and the count of dropped messages. */
async function callAll (t: Test, procedures: object, names: string[], spec: RouteSpec = {}) {
  const { server, logs } = await start(t, procedures, { ...spec, level: 'info' })
  const client = await openRaw(t, server.port)
  const calls = names.map(($call, ref) => text(JSON.stringify({ $call, ref: ref + 1 })))
  const frames = await wireUntilClose(client.write(Buffer.concat(calls)))
  client.socket.destroy()
  await until(() => logs.some(({ code }) => code === 4401))
  return { frames, unhandled: logs.find(({ code }) => code === 4401)?.messagesUnhandled }
}

for (const hasGuard of [false, true]) {
  void t.test(`ref.close stops the rest of a packet (guard: ${hasGuard})`, async (t) => {
    const seen: unknown[] = []
    const { port, logs } = await startRoute(t, {
      ...hasGuard && { guard ({ data }) { if (data !== 'abuse') seen.push(`guard ${data}`) } },
      handleIn ({ data }, _state, ws) {
        seen.push(data)
        kick(ws)
        return ws.push('goodbye')
      }
    }, {}, { level: 'info' })
    const client = await openRaw(t, port)
    client.write(Buffer.concat(['abuse', 'more', 'more'].map(text)))
    t.strictSame(await wireUntilClose(client), ['text goodbye', 'close 4401 kicked'])
    t.strictSame(seen, ['abuse'])
    client.socket.destroy()
    await until(() => logs.some(({ messagesUnhandled }) => messagesUnhandled === 2))
  })
}

void t.test('ref.close stops the concurrent calls that wait for a slot', async (t) => {
  let writes = 0
  const procedures = {
    abuse: procedure.mutation({
      concurrent: true,
      async handler (_input, { ws }) {
        await turns()
        kick(ws)
      }
    }),
    write: procedure.mutation({ concurrent: true, async handler () { writes++ } })
  }
  const { unhandled } = await callAll(t, procedures, ['abuse', 'write', 'write', 'write'], {
    options: { maxConcurrentCalls: 1 }
  })
  t.equal(writes, 0)
  t.equal(unhandled, 3)
})

void t.test("a guard's ws.stop also stops the calls that wait for a slot", async (t) => {
  let writes = 0
  let guards = 0
  const write = procedure.mutation({
    concurrent: true,
    async handler (_input, { signal }) {
      writes++
      await aborted(signal)
    }
  })
  await callAll(t, { write }, ['write', 'write', 'write'], {
    options: { maxConcurrentCalls: 1 },
    handler: {
      guard: (_message: unknown, _state: unknown, ws: any) =>
        ++guards === 3 ? ws.stop('normal', 4401) : undefined
    }
  })
  t.equal(writes, 1)
})

void t.test('ref.close stops a call whose input is being validated', async (t) => {
  let writes = 0
  let guards = 0
  let own: unknown
  const input = z.undefined().refine(async () => {
    await turns()
    kick(own)
    return true
  })
  const write = procedure.mutation({ input, handler () { writes++ } })
  const { unhandled } = await callAll(t, { write }, ['write'], {
    zod: true, handler: { init (_args, ws) { own = ws }, guard () { guards++ } }
  })
  t.equal(guards, 0)
  t.equal(writes, 0)
  t.equal(unhandled, 1)
})

void t.test('the result of a concurrent logout precedes its close', async (t) => {
  const procedures = {
    logOut: procedure.mutation({
      concurrent: true,
      async handler (_input, { ws }) {
        kick(ws)
        return 'goodbye'
      }
    }),
    unread: procedure.query({ handler: () => 0 })
  }
  const { frames } = await callAll(t, procedures, ['logOut', 'unread'], {
    handler: { guard: () => turns() }
  })
  t.strictSame(frames, ['text {"$reply":1,"result":"goodbye"}', 'close 4401 kicked'])
})

void t.test('a client receives the info for which another has kicked it', async (t) => {
  const { app, url } = await startRoute(t, {
    init (_args, ws) {
      ws.subscribe('game')
      return ws.push('ready')
    },
    handleInfo (result, _state, ws) {
      for (const { ref } of ws.server.websock.connections) ref.close(4000)
      return ws.push(result as string)
    }
  })
  const players = [await connect(t, url('/')), await connect(t, url('/'))]
  for (const player of players) await player.next()
  app.websock.publish('game', 'Ann has won')
  for (const player of players) {
    t.equal((await player.closed).code, 4000)
    t.strictSame(player.received, ['ready', 'Ann has won'])
  }
})

void t.test('ref.close drops nothing once the client has disconnected', async (t) => {
  const seen: unknown[] = []
  const ended = gate()
  const { url } = await startRoute(t, {
    async handleIn ({ data }, _state, ws) {
      await until(() => ws.signal.aborted)
      kick(ws)
      seen.push(data)
    },
    terminate: ended.open
  })
  const client = await connect(t, url('/'))
  client.send('first')
  client.send('second')
  client.close()
  await ended.opened
  t.strictSame(seen, ['first', 'second'])
})
