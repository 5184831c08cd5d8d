import type { Test } from 'tap'
import { typed } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { lines } from '../../helpers/procedures/rooms.ts'
import { brief, connectPeer, procedure, start } from '../../helpers/procedures/server.ts'
import { until } from '../../helpers/until.ts'

const CLIENTS = 12

/** An engine whose subscriptions and reads queue up, as they do on a node that is short of CPU. */
class QueueingEngine {
  readonly engine = new MemoryNetwork({ log: true }).createEngine()
  readonly queue: Array<() => void> = []

  startQueueing (): void {
    const engine: any = this.engine
    for (const [target, method] of [[engine, 'subscribe'], [engine.log, 'read']]) {
      const original = target[method].bind(target)
      target[method] = async (...args: unknown[]) => {
        await new Promise<void>((resolve) => { this.queue.push(resolve) })
        return original(...args)
      }
    }
  }

  respondToAll (): void {
    for (const respond of this.queue.splice(0)) respond()
  }
}

const JOINS: Readonly<Record<string, (room: string) => object>> = {
  'call.subscribe': (input) => ({ $call: 'watch', kind: 'join', input }),
  'call.follow': (input) => ({ $call: 'log', kind: 'join', input })
}

/** Each client sends a join for a room of its own. `replies` collects the replies. */
async function startJoining (t: Test, clock: FrozenClock, join: (room: string) => object) {
  let started = 0
  const counting = (handler: (...args: any[]) => unknown) => (...args: unknown[]) => {
    started++
    return handler(...args)
  }
  const declare = (handler: (room: string, call: any) => unknown) =>
    procedure.join({ input: typed(), message: typed(), handler: counting(handler) })
  const event = {
    read: counting(async ({ room }, _state, ws) => {
      await ws.follow(lines(room))
      return ws.push({ event: 'following' })
    })
  }
  const broker = new QueueingEngine()
  const { server, websock } = await start(t, {
    watch: declare((room, call) => call.subscribe(room)),
    log: declare((room, call) => call.follow(lines(room)))
  }, {
    websock: { engine: broker.engine },
    schemas: { receive: typed(), send: typed() },
    handler: { on: { event } }
  })
  await clock.runUntil(() => websock.ready())
  broker.startQueueing()
  t.teardown(() => broker.respondToAll())

  const replies: string[] = []
  for (let number = 0; number < CLIENTS; number++) {
    const peer = await connectPeer(t, server)
    peer.send({ ...join(`room ${number}`), ref: 1 })
    const closed = peer.client.closed.then(({ code }) => `closed ${code}`)
    void Promise.race([peer.next().then(brief), closed]).then((reply) => replies.push(reply))
  }
  await until(() => started === CLIENTS)
  return { broker, replies }
}

const all = (reply: string): string[] => Array(CLIENTS).fill(reply)

for (const [method, join] of Object.entries(JOINS)) {
  test(`${method} waits as long as the backlog at the broker moves`, async (t, clock) => {
    const { broker, replies } = await startJoining(t, clock, join)
    while (broker.queue.length > 0) {
      await clock.advance(700)
      broker.queue.shift()?.()
      await clock.advance(0)
    }
    await until(() => replies.length === CLIENTS)
    t.strictSame(replies, all('1 ok'))
  })

  test(`${method} fails when that backlog stops moving`, async (t, clock) => {
    const { broker, replies } = await startJoining(t, clock, join)
    await clock.advance(1_500)
    broker.queue.shift()?.()
    await clock.advance(3_600)
    await until(() => replies.length === CLIENTS)
    t.ok(replies.filter((reply) => reply === '1 503').length >= CLIENTS - 1, replies.join())
  })

  test(`${method} reads the broker's response after a stall of its node`, async (t, clock) => {
    const { broker, replies } = await startJoining(t, clock, join)
    // The timers now fire 10 s late.
    const { now } = performance
    performance.now = () => now() + 10_000
    await clock.advance(method.endsWith('follow') ? 2_000 : 5_000)
    while (broker.queue.length > 0) {
      broker.respondToAll()
      await clock.advance(0)
    }
    await until(() => replies.length === CLIENTS)
    t.strictSame(replies, all('1 ok'))
  })
}

test('ws.follow gives up in time although the backlog moves', async (t, clock) => {
  const followInMessage = (room: string): object => ({ event: 'read', room })
  const { broker, replies } = await startJoining(t, clock, followInMessage)
  while (broker.queue.length > 0) {
    await clock.advance(700)
    broker.queue.shift()?.()
    await clock.advance(0)
  }
  await until(() => replies.length === CLIENTS)
  t.ok(replies.filter((reply) => reply === 'closed 1013').length >= CLIENTS - 1, replies.join())
})
