import { createHook } from 'node:async_hooks'
import t, { type Test } from 'tap'
import { typed, type WebsocketOptions } from '../../src/index.ts'
import { aborted, brief, procedure, start } from '../helpers/procedures/server.ts'
import type { Teardown } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'

/** Starts a query and a stream that wait until the test finishes them by their ref. */
async function startWaiting (t: Teardown, options: WebsocketOptions) {
  const running = new Map<string, () => void>()
  const wait = (_input: unknown, { ref }: any): Promise<void> => {
    const { opened, open } = gate()
    running.set(ref, open)
    return opened
  }
  const started = await start(t, {
    get: procedure.query({ handler: wait }),
    feed: procedure.stream({ async * handler (_input, { signal }) { yield await aborted(signal) } })
  }, { options })
  t.teardown(() => { for (const finish of running.values()) finish() })
  return { ...started, running }
}

void t.test('above maxConcurrentCalls, calls wait in order and can be cancelled', async (t) => {
  const { peer, running } = await startWaiting(t, { maxConcurrentCalls: 1 })
  for (const ref of 'abcd') peer.call('get', ref)
  for (const ref of 'ab') peer.leave(ref)
  t.strictSame(await peer.rest(), ['a 499', 'b 499'])
  t.strictSame([...running.keys()], ['a'], 'a cancelled call keeps its slot until it settles')
  running.get('a')?.()
  await peer.rest()
  t.strictSame([...running.keys()], ['a', 'c'])
  running.get('c')?.()
  t.strictSame([await peer.rest(), [...running.keys()]], [['c ok'], ['a', 'c', 'd']])
})

void t.test('open streams do not make queries wait', async (t) => {
  const { peer, running } = await startWaiting(t, { maxConcurrentCalls: 1 })
  for (const ref of [1, 2]) peer.stream('feed', ref)
  peer.call('get', 'a')
  await until(() => running.has('a'))
  running.get('a')?.()
  t.strictSame(await peer.rest(), ['a ok'])
})

void t.test('maxTasks limits the calls that run or wait, with 429', async (t) => {
  const { peer, running } = await startWaiting(t, { maxConcurrentCalls: 1, maxTasks: 2 })
  for (const ref of 'abc') peer.call('get', ref)
  t.match(await peer.next(), { $reply: 'c', error: { code: 'FST_WEBSOCK_TOO_MANY_CALLS' } })
  peer.leave('b')
  peer.call('get', 'd')
  t.strictSame(await peer.rest(), ['b 499'], 'a cancelled call makes room for another')
  running.get('a')?.()
  await until(() => running.has('d'))
})

void t.test('a client that does not read makes only a few queries hold a result', async (t) => {
  let results = 0
  const proceed = gate()
  const get = procedure.query({
    async handler () {
      await proceed.opened
      results++
      return 'x'.repeat(500_000)
    }
  })
  const { peer } = await start(t, { get }, { options: { maxConcurrentCalls: 4 } })
  for (let ref = 0; ref < 100; ref++) peer.call('get', ref)
  await peer.rest()
  peer.client.socket.pause()
  proceed.open()
  await turns()
  await turns()
  t.ok(results < 60, `${results} results: those in the socket's buffers, and one per slot`)
  peer.client.socket.resume()
  t.equal((await peer.take(100)).filter((reply) => brief(reply).endsWith('ok')).length, 100)
})

for (const kind of ['query', 'mutation'] as const) {
  void t.test(`a synchronous ${kind} creates no promise`, async (t) => {
    const get = procedure.use(() => ({}))[kind]({ handler: () => 1 })
    const { peer } = await start(t, { get })
    const calls = 500
    let promises = 0
    const hook = createHook({ init (_id, type) { if (type === 'PROMISE') promises++ } }).enable()
    let replies = 0
    await new Promise<void>((resolve) => {
      peer.client.socket.on('message', () => { if (++replies === calls) resolve() })
      for (let ref = 0; ref < calls; ref++) peer.call('get', ref)
    })
    hook.disable()
    t.ok(promises < calls / 10, `${promises} promises`)
  })
}

/** Starts two concurrent mutations, of which the second waits for the slot of the first. */
async function startTwo (t: Test) {
  const proceed = gate()
  const events: string[] = []
  const connections: any[] = []
  const write = procedure.mutation({
    input: typed(),
    concurrent: true,
    async handler (name, { ws }) {
      events.push(name)
      connections.push(ws)
      await proceed.opened
    }
  })
  const { peer } = await start(t, { write }, {
    options: { maxConcurrentCalls: 1 },
    handler: { init: (_args, ws) => ws.ok({}), terminate () { events.push('terminate') } }
  })
  peer.call('write', 1, 'first')
  peer.call('write', 2, 'second')
  await peer.rest()
  async function finish (): Promise<string[]> {
    await peer.client.closed
    proceed.open()
    await until(() => events.includes('terminate'))
    return events
  }
  return { peer, ws: connections[0], finish }
}

void t.test('a mutation that waits for a slot still runs after its client has left', async (t) => {
  const { peer, finish } = await startTwo(t)
  peer.client.close()
  t.strictSame(await finish(), ['first', 'second', 'terminate'])
})

void t.test('a mutation that waits for a slot never runs after the server closes', async (t) => {
  const { ws, finish } = await startTwo(t)
  ws.close(4403, 'banned')
  t.strictSame(await finish(), ['first', 'terminate'])
})
