import { once } from 'node:events'
import { decode, encode } from '@msgpack/msgpack'
import t, { type Test } from 'tap'
import { isDeclaredError } from '../../src/client/index.ts'
import {
  createProcedure, defineWebsocketRoute, topic, typed, type BinaryCodec
} from '../../src/index.ts'
import { drive, type DriveOptions } from '../../src/testing/index.ts'
import { expireTimers } from '../helpers/expire-timers.ts'
import { gate, until } from '../helpers/until.ts'

interface Note { text: string, at: Date }

const NOTE = { text: 'Hello', at: new Date(0) }
const procedure = createProcedure<{ State: { user: string } }>()
const notes = topic<{ Message: Note }>('notes')
const lines = topic<{ Message: { text: string } }>('lines', { keep: { messages: 10, ms: 60_000 } })

/** Returns a route, and the list in which its callbacks record what happens. */
function buildRoute () {
  const events: string[] = []
  const slowCleanup = gate()
  const member = procedure.errors({ REMOVED: typed<string>() })
  const procedures = {
    whoami: procedure.query({ handler: (_input, { state, ref }) => `${state.user} ${ref}` }),
    rename: procedure.mutation({
      input: typed<string>(),
      errors: { TAKEN: typed<{ by: string }>() },
      handler (user, call) {
        if (user === 'root') throw call.error('TAKEN', { by: 'admin' })
        call.setState({ user })
      }
    }),
    wait: procedure.query({
      async handler (_input, { signal }) {
        events.push('waiting')
        await once(signal, 'abort')
        events.push('aborted')
      }
    }),
    commit: procedure.mutation({
      async handler (_input, { signal }) {
        events.push('waiting')
        await once(signal, 'abort')
        return 'committed'
      }
    }),
    count: procedure.stream({
      input: typed<number>(),
      async * handler (to) {
        for (let n = 1; n <= to; n++) yield n
      }
    }),
    endless: procedure.stream({
      async * handler (_input, { signal, defer }) {
        defer(() => events.push('stream ended'))
        yield 1
        events.push('waiting')
        await once(signal, 'abort')
      }
    }),
    lock: procedure.join({
      handler (_input, { defer }) {
        defer(async () => {
          await slowCleanup.opened
          events.push('unlocked')
        })
      }
    }),
    notes: {
      add: procedure.mutation({
        input: typed<Note>(),
        handler (note, { server }) {
          server.websock.broadcast(notes, note)
          return note
        }
      }),
      watch: member.join({
        message: typed<Note>(),
        async handler (_input, call) {
          await call.subscribe(notes)
          call.send({ ...NOTE, text: 'Welcome' })
          return 'watching'
        }
      })
    },
    log: procedure.join({
      message: typed<{ text: string }>(),
      async handler (_input, call) {
        await call.follow(lines)
      }
    })
  }
  const route = defineWebsocketRoute({
    websocketHandler: {
      init (_args, ws) {
        events.push('init')
        return ws.ok({ user: 'guest' })
      },
      procedures,
      terminate (_reason, state) { events.push(`terminate ${state?.user}`) }
    }
  })
  return { route, events, slowCleanup }
}

type Route = ReturnType<typeof buildRoute>['route']

async function start (t: Test, options: DriveOptions<Route> = { state: { user: 'ann' } }) {
  const { route, ...rest } = buildRoute()
  const driven = await drive(route, { timeoutMs: 10_000, ...options })
  t.teardown(() => driven[Symbol.asyncDispose]())
  return { driven, api: driven.api, ...rest }
}

void t.test('the option `state` replaces init, and terminate still runs', async (t) => {
  const { driven, api, events } = await start(t)
  t.equal(await api.whoami(undefined, { ref: 'key' }), 'ann key')
  await api.rename('bob')
  t.strictSame(driven.state, { user: 'bob' })
  await driven.disconnect()
  t.strictSame(events, ['terminate bob'])
})

void t.test('without the option `state`, init runs', async (t) => {
  const { driven, events } = await start(t, {})
  t.strictSame([driven.state, events], [{ user: 'guest' }, ['init']])
})

void t.test('a call rejects with an error that isDeclaredError recognizes', async (t) => {
  const { api } = await start(t)
  const error: unknown = await api.rename('root').catch((error: unknown) => error)
  t.equal(isDeclaredError(error, api.rename, 'TAKEN') && error.data.by, 'admin')
})

void t.test('a stream resolves with all its messages', async (t) => {
  const { driven, api } = await start(t)
  t.strictSame(await Promise.all([api.count(3), api.count(0), api.count(2)]), [
    [1, 2, 3], [], [1, 2]
  ])
  t.strictSame(driven.sent, [])
})

void t.test('a join receives its messages with their dates, until it leaves', async (t) => {
  const { driven, api } = await start(t)
  const room = await api.notes.watch()
  t.equal(room.result, 'watching')
  t.strictSame(await api.notes.add(NOTE), NOTE)
  t.equal((await room.next()).text, 'Welcome')
  t.strictSame(await room.next(), NOTE)
  await room.leave()
  await api.notes.add(NOTE)
  t.equal(room.received.length, 2)
  t.strictSame(driven.sent, [])
})

void t.test('leave waits for the cleanups of a join', async (t) => {
  const { api, events, slowCleanup } = await start(t)
  const lock = await api.lock()
  setTimeout(slowCleanup.open, 20)
  await lock.leave()
  t.strictSame(events, ['unlocked'])
})

void t.test('a join resumes from the position of an earlier one', async (t) => {
  const { driven, api } = await start(t)
  const first = await api.log()
  await driven.app.websock.broadcast(lines, { text: 'one' })
  await first.next()
  await first.leave()
  await driven.app.websock.broadcast(lines, { text: 'two' })
  const second = await api.log(undefined, { since: first.position })
  t.strictSame([second.recovered, await second.next()], [true, { text: 'two' }])
})

void t.test('ended resolves after a clean end, and revoked rejects', async (t) => {
  const { driven, api } = await start(t)
  const room = await api.notes.watch()
  driven.app.websock.broadcast(notes, NOTE)
  await driven.app.websock.endJoins(notes)
  await room.ended()
  t.equal(room.received.length, 2)
  await t.rejects(room.revoked(), /no revocation of the join before the end/)
  t.strictSame(driven.sent, [])
})

void t.test('revoked resolves with the reason, and ended rejects', async (t) => {
  const { driven, api } = await start(t)
  const room = await api.notes.watch()
  await driven.app.websock.revoke(notes, { code: 'REMOVED', data: 'by bob' })
  const error = await room.revoked()
  t.equal(isDeclaredError(error, api.notes.watch, 'REMOVED') && error.data, 'by bob')
  await t.rejects(room.ended(), /no clean end of the join before the end/)
})

void t.test("a cancelled call settles with the server's reply", async (t) => {
  const { api, events } = await start(t)
  const cancel = async (call: typeof api.wait | typeof api.commit | typeof api.endless) => {
    events.length = 0
    const controller = new AbortController()
    const outcome = call(undefined, controller)
    await until(() => events.includes('waiting'))
    controller.abort()
    return outcome
  }
  await t.rejects(cancel(api.wait), { code: 'FST_WEBSOCK_CANCELLED' })
  t.strictSame(events, ['waiting', 'aborted'])
  await t.rejects(cancel(api.endless), { code: 'FST_WEBSOCK_CANCELLED' })
  t.strictSame(events, ['waiting', 'stream ended'])
  t.equal(await cancel(api.commit), 'committed')
})

void t.test('a call whose signal is already aborted is not sent', async (t) => {
  const { driven, api } = await start(t)
  await t.rejects(api.rename('bob', { signal: AbortSignal.abort() }), { name: 'AbortError' })
  await driven.settled()
  t.strictSame(driven.state, { user: 'ann' })
})

void t.test('a stream that does not end in time fails the test, and is cancelled', async (t) => {
  const timeOut = expireTimers(t, 50_000)
  const { api, events } = await start(t, { state: { user: 'ann' }, timeoutMs: 50_000 })
  const rejected = t.rejects(api.endless(), /no reply to the request .* within 50000 ms/)
  await until(() => events.includes('waiting'))
  await timeOut()
  await rejected
  await until(() => events.includes('stream ended'))
})

void t.test("calls use the route's codec", async (t) => {
  const codec: BinaryCodec = { opcode: 'binary', decode, encode }
  const echo = createProcedure().query({
    input: typed<{ bytes: Uint8Array, at: Date }>(),
    handler: ({ bytes, at }) => ({ length: bytes.length, at })
  })
  const route = defineWebsocketRoute({
    websocketOptions: { codec },
    websocketHandler: { procedures: { echo } }
  })
  const driven = await drive(route, { codec, timeoutMs: 10_000 })
  t.teardown(() => driven[Symbol.asyncDispose]())
  const result = await driven.api.echo({ bytes: new Uint8Array(3), at: NOTE.at })
  t.strictSame(result, { length: 3, at: NOTE.at })
})
