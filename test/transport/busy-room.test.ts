// Broadcasts wait for the end of the event loop's turn, and nothing else may notice that.
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import type { WebsocketContext, WebsocketOptions } from '../../src/index.ts'
import { FUZZ_SEED, pick, randomFrom } from '../helpers/random.ts'
import { openRaw, text, wire, type RawClient } from '../helpers/raw.ts'
import { startServerProcess } from '../helpers/server-process.ts'
import { startRoute, type Teardown } from '../helpers/server.ts'

interface Member {
  readonly client: RawClient
  readonly ws: WebsocketContext<string, string, unknown>
  /** The sizes of the server's writes to this member. */
  readonly writes: number[]
}

/** Each member broadcasts the texts that its client sends. */
async function openRoom (t: Teardown, size: number, options: WebsocketOptions = {}) {
  const sides: Array<Omit<Member, 'client'>> = []
  const { app, port } = await startRoute(t, {
    init ({ request }, ws) {
      const { socket } = request.raw
      const write = socket.write.bind(socket)
      const writes: number[] = []
      socket.write = ((...args: Parameters<typeof write>) => {
        writes.push(args[0].length)
        return write(...args)
      }) as never
      sides.push({ ws: ws as never, writes })
      ws.subscribe('room')
    },
    handleIn: ({ data }) => broadcast(String(data)),
    handleInfo () { throw new Error('failed on purpose') }
  }, options)
  const broadcast = (message: string): void => app.websock.broadcast('room', message)
  const members: Member[] = []
  for (let index = 0; index < size; index++) {
    members.push({ client: await openRaw(t, port), ...sides[index]! })
  }
  return { app, members, broadcast }
}

/** Ends the tick, but not the turn. */
const nextTick = () => new Promise((resolve) => process.nextTick(resolve))

void t.test('the broadcasts of one turn reach each member in one write', async (t) => {
  const { members, broadcast } = await openRoom(t, 3)
  const messages = Array.from({ length: 10 }, (_, index) => `message ${index}`)
  for (const message of messages) {
    broadcast(message)
    await nextTick()
  }
  for (const { client, writes } of members) {
    await client.until(() => client.frames().length === messages.length)
    t.strictSame(wire(client), messages.map((message) => `text ${message}`))
    t.equal(writes.length, 1)
  }
})

void t.test('a broadcast is written in its own turn, without a timer', async (t) => {
  const { members: [member], broadcast } = await openRoom(t, 1)
  for (let count = 1; count <= 3; count++) {
    broadcast('hello')
    await nextTurn()
    t.equal(member!.writes.length, count)
  }
})

void t.test('a busy turn does not make a member with a small buffer look slow', async (t) => {
  for (const slowPeer of ['close', 'drop', 'wait'] as const) {
    const { members, broadcast } = await openRoom(t, 1, { slowPeer, maxBufferedBytes: 256 })
    const { client } = members[0]!
    const messages = Array.from({ length: 200 }, (_, index) => `${index}`.padEnd(100, '.'))
    for (const message of messages) {
      broadcast(message)
      await nextTick()
    }
    await client.until(() => client.frames().length === messages.length)
    t.strictSame(wire(client), messages.map((message) => `text ${message}`), slowPeer)
  }
})

const ENDINGS: Record<string, (member: Member, closeApp: () => unknown) => unknown> = {
  'ws.close': ({ ws }) => ws.close(),
  'a callback that fails': ({ ws }) => ws.post('fail'),
  'a shutdown': (_member, closeApp) => closeApp()
}

for (const [name, end] of Object.entries(ENDINGS)) {
  void t.test(`${name} in the same turn follows the broadcast`, async (t) => {
    const { app, members, broadcast } = await openRoom(t, 1, { closeTimeoutMs: 50 })
    const { client } = members[0]!
    broadcast('last words')
    await nextTick()
    void end(members[0]!, () => app.close())
    await client.ended
    t.equal(wire(client)[0], 'text last words')
  })
}

void t.test('a broadcast is written if the process exits in the same turn', async (t) => {
  const server = await startServerProcess(t, 'exiting-server.js')
  const client = await openRaw(t, server.port)
  server.child.send('exit')
  await client.ended
  t.strictSame(wire(client), ['text last words'])
})

void t.test('all apps share one exit listener, and remove it when they close', async (t) => {
  const before = process.listenerCount('exit')
  const rooms = [await openRoom(t, 0), await openRoom(t, 0)]
  t.equal(process.listenerCount('exit'), before + 1)
  for (const { app } of rooms) await app.close()
  t.equal(process.listenerCount('exit'), before)
})

void t.test('broadcasts, sends and closes keep their order across ticks and turns', async (t) => {
  const random = randomFrom(FUZZ_SEED)
  for (let trial = 0; trial < 20; trial++) {
    const { members, broadcast } = await openRoom(t, 3)
    const expected = members.map((): string[] => [])
    for (let step = 0; step < 60; step++) {
      // Some broadcasts fill a batch, and some exceed it.
      const message = `${step}`.padEnd(pick(random, [1, 1, 1, 200, 30_000, 70_000]), '.')
      if (random(3) === 0) {
        const index = random(members.length)
        members[index]!.ws.send(message)
        expected[index]!.push(message)
      } else {
        broadcast(message)
        for (const messages of expected) messages.push(message)
      }
      await pick(random, [() => {}, nextTick, nextTick, nextTick, nextTurn])()
    }
    for (const { ws } of members) ws.close()
    for (const [index, { client }] of members.entries()) {
      await client.until(() => client.frames().at(-1)?.opcode === 8)
      const received = client.frames().slice(0, -1).map(({ payload }) => String(payload))
      t.ok(received.join() === expected[index]!.join(), `trial ${trial}, member ${index}`)
      client.socket.destroy()
    }
  }
})

void t.test('members that talk at once all see the same order', async (t) => {
  const { members } = await openRoom(t, 10)
  for (const [index, { client }] of members.entries()) client.write(text(`from ${index}`))
  for (const { client } of members) await client.until(() => client.frames().length === 10)
  const order = wire(members[0]!.client)
  t.strictSame(order.toSorted(), members.map((_, index) => `text from ${index}`))
  for (const { client } of members) t.strictSame(wire(client), order)
})
