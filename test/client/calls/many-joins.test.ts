import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { createApi, joinRoom, readStream } from '../../../src/client/index.ts'
import { typed, type WebsocketOptions } from '../../../src/index.ts'
import { connect } from '../../helpers/client/connect.ts'
import { linkToRoute } from '../../helpers/client/memory-route.ts'
import { track, type Fields, type Options } from '../../helpers/client/simulation.ts'
import { exactTest } from '../../helpers/frozen-clock.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { startUntyped } from '../../helpers/server.ts'
import { turns, until } from '../../helpers/until.ts'
import { lastCall, sentValues, simulateApi } from './procedure-simulation.ts'

const ROWS = 100

/** Links a client to a route whose join `slowRow` is concurrent, and takes 10 ms. */
async function startRows (t: Test, websocketOptions: WebsocketOptions = {}, options?: Options) {
  const input = Type.Integer()
  const procedures = {
    row: procedure.join({ input, handler () {} }),
    slowRow: procedure.join({
      input,
      concurrent: true,
      handler: () => new Promise<void>((resolve) => { setTimeout(resolve, 10) })
    }),
    save: procedure.mutation({ handler () {} })
  }
  const link = await linkToRoute(t, { websocketOptions, websocketHandler: { procedures } }, options)
  const joined: number[] = []
  const joinRows = (count: number, name = 'row') => Array.from({ length: count }, (_, row) =>
    joinRoom(link.api[name], row, { onJoin: () => joined.push(row) }))
  return { ...link, joined, joinRows }
}

exactTest('joins, leaves, rejoins and calls need no time without a rateLimit', async (t) => {
  const { api, joined, joinRows, goOffline, goOnline } = await startRows(t)
  const page = joinRows(ROWS)
  await turns()
  for (const row of page) row.leave()
  joinRows(ROWS)
  await api.save()
  t.equal(joined.length, 2 * ROWS)

  goOffline()
  await goOnline()
  await api.save()
  t.equal(joined.length, 3 * ROWS)
})

exactTest('joins keep to messagesPerSecond, also without a rateLimit', async (t, clock) => {
  const { joined, joinRows } = await startRows(t, {}, { queue: { messagesPerSecond: 50 } })
  joinRows(ROWS)
  await clock.advance(1000)
  t.equal(joined.length, 25 + 50)
})

const ROUTES: Readonly<Record<string, WebsocketOptions>> = {
  'a rateLimit of 10 messages': { rateLimit: { messages: 10 } },
  'a rateLimit of 1,000 bytes': { rateLimit: { bytes: 1000 } },
  'a rateLimit that waits': { rateLimit: { messages: 10, over: 'wait' } },
  'a maxTasks of 5': { maxTasks: 5 },
  'a maxTasks of 5 that waits': { maxTasks: 5, taskOverflow: 'wait' },
  'a mailbox of 4 items': { maxMailboxLength: 4 }
}

for (const [limit, options] of Object.entries(ROUTES)) {
  for (const name of ['row', 'slowRow']) {
    exactTest(`${ROWS} joins and rejoins of ${name} pass ${limit}`, async (t, clock) => {
      const { joined, joinRows, closes, goOffline, goOnline } = await startRows(t, options)
      joinRows(ROWS, name)
      await clock.runUntil(() => joined.length === ROWS)
      joined.length = 0
      goOffline()
      await goOnline()
      await clock.runUntil(() => joined.length === ROWS)

      t.equal(new Set(joined).size, ROWS)
      t.strictSame(closes, [])
    })
  }
}

void t.test('the work for a message does not grow with the other joins', async (t) => {
  let reads = 0
  const decode = (text: string): Fields => new Proxy(JSON.parse(text), {
    get (message, field) {
      reads++
      return message[field]
    }
  })
  const codec = { opcode: 'text', encode: JSON.stringify, decode }
  const queue = { messagesPerSecond: Infinity }
  const { sim, api } = await simulateApi(t, { codec, queue } as Options)
  sim.socket.handle = ({ kind, ref, input }, socket) => {
    if (kind === 'join') socket.push({ $reply: ref, topics: [input], position: '' })
  }
  const received: unknown[] = []
  joinRoom(api.cards.watch, 'room', { onMessage: (message) => received.push(message) })
  await sim.settle()
  const { ref } = lastCall(sim)
  const countReads = (): number => {
    reads = 0
    sim.socket.push({ $topic: 'room', $message: 'broadcast' })
    sim.socket.push({ $to: ref, $message: 'direct' })
    sim.socket.push({ event: 'ordinary' })
    return reads
  }
  const alone = countReads()
  for (let row = 0; row < 200; row++) joinRoom(api.cards.watch, `row ${row}`, {})
  track(readStream(api.cards.words, 'text').next())
  await sim.settle()

  t.equal(countReads(), alone)
  t.strictSame(received, ['broadcast', 'direct', 'broadcast', 'direct'])
})

void t.test('joins of one topic get a message oldest first, unless they have left', async (t) => {
  const { sim, api } = await simulateApi(t)
  const received: string[] = []
  const joins = ['first', 'second', 'third'].map((name) => joinRoom(api.cards.watch, 'room', {
    onMessage (message) {
      received.push(`${name} ${String(message)}`)
      if (message === 2) joins[1]?.leave()
    }
  }))
  await sim.settle()
  for (const ref of sentValues(sim, 'ref').reverse()) {
    sim.socket.push({ $reply: ref, topics: ['room'], position: '' })
  }
  for (const $message of [1, 2]) sim.socket.push({ $topic: 'room', $message })

  t.strictSame(received, ['first 1', 'second 1', 'third 1', 'first 2', 'third 2'])
})

// Joins that start together have more replies than the server's send buffer holds.

const JOINS = 100
const SNAPSHOT = 'x'.repeat(200_000)

for (const slowPeer of ['close', 'drop', 'wait'] as const) {
  for (const concurrent of [false, true]) {
    const title = `joins and rejoins succeed with slowPeer '${slowPeer}', concurrent: ${concurrent}`
    void t.test(title, async (t) => {
      const row = procedure.join({
        concurrent,
        handler (_input, call) {
          call.send('first')
          return concurrent ? Promise.resolve(SNAPSHOT) : SNAPSHOT
        }
      })
      const { url } = await startUntyped(t, {
        schema: { websocket: { receive: typed(), send: typed() } },
        websocketOptions: { slowPeer, maxBufferedBytes: 100_000 },
        websocketHandler: {
          handleIn: (_message, _state, ws) => ws.close(1012),
          procedures: { row, ping: procedure.query({ handler: () => null }) }
        }
      })
      const client = connect(t, url('/'))
      const api: any = createApi(client as never)
      const seen = { joins: 0, messages: 0, closes: [] as number[] }
      client.subscribe((state) => { if (state.status === 'waiting') seen.closes.push(state.code) })
      await api.ping()
      for (let count = 0; count < JOINS; count++) {
        joinRoom(api.row, undefined, {
          onJoin: () => { seen.joins++ },
          onMessage: () => { seen.messages++ }
        })
      }
      await until(() => seen.messages === JOINS || seen.closes.length > 0)
      t.strictSame(seen, { joins: JOINS, messages: JOINS, closes: [] })

      client.send({ event: 'restart' })
      await until(() => seen.messages === 2 * JOINS || seen.closes.length > 1)
      t.strictSame(seen, { joins: 2 * JOINS, messages: 2 * JOINS, closes: [1012] })
    })
  }
}
