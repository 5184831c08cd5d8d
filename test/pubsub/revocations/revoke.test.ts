import t, { type Test } from 'tap'
import { topic, typed, type Engine } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { countHeld, open, REVOKED, startRooms, textsFor } from '../../helpers/procedures/rooms.ts'
import { messagesOf, procedure, start } from '../../helpers/procedures/server.ts'
import type { Teardown } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'

const UNCONFIRMED = { code: 'FST_WEBSOCK_UNCONFIRMED' }
const ERROR_LEVEL = 50

/** Starts two nodes. The client of each has joined room `a`. */
async function startTwo (t: Teardown, wrap = (engine: Engine): Engine => engine) {
  const network = new MemoryNetwork({ log: true })
  const engine = wrap(network.createEngine())
  const here = await startRooms(t, { websock: { engine } })
  const there = await startRooms(t, { websock: { engine: network.createEngine() } })
  for (const { peer } of [here, there]) await open(peer, 'a')
  await Promise.all([here.websock.subscriptionReady('a'), there.websock.subscriptionReady('a')])
  return { network, here, there }
}

void t.test('revoke ends a join synchronously, while its connection is busy', async (t) => {
  const { opened, open: finish } = gate()
  let isBusy = false
  const block = procedure.mutation({ async handler () { isBusy = true; await opened } })
  const { peer, websock } = await startRooms(t, { procedures: { block } })
  await open(peer, 'a')
  peer.call('block', 1)
  await until(() => isBusy)
  const revoked = websock.revoke('a')
  t.strictSame(countHeld(websock), [0, 0, 0])
  t.strictSame(await peer.next(), { $ended: 'a', error: REVOKED })
  t.equal(await revoked, undefined)
  finish()
})

void t.test('revoke does not stop the messages that a connection has queued', async (t) => {
  const { opened, open: finish } = gate()
  let writes = 0
  const write = procedure.mutation({ async handler () { writes++; await opened } })
  const { peer, websock } = await startRooms(t, { procedures: { write } })
  await open(peer, 'a')
  for (const ref of [1, 2]) peer.call('write', ref)
  await until(() => writes === 1)
  await websock.revoke('a')
  t.strictSame(await peer.next(), { $ended: 'a', error: REVOKED })
  finish()
  t.strictSame(await peer.rest(), ['1 ok', '2 ok'])
  t.equal(writes, 2)
})

void t.test('revoke ends a plain subscription, and leaves listeners subscribed', async (t) => {
  const { peer, websock } = await startRooms(t, {
    handler: {
      init: (_args, ws) => { ws.subscribe('a') },
      handleInfo: (info, _state, ws) => ws.push(JSON.stringify(info))
    }
  })
  const infos: unknown[] = []
  websock.subscribe('a', { handleInfo: (info) => { infos.push(info) } })
  websock.publish('a', { text: 'before' })
  t.strictSame(await peer.next(), { text: 'before' })
  await websock.revoke('a')
  websock.publish('a', { text: 'after' })
  t.strictSame(await peer.rest(), [])
  t.strictSame(infos, [{ text: 'before' }, { text: 'after' }])
})

void t.test('an invalid topic throws', async (t) => {
  const { websock } = await startRooms(t)
  t.throws(() => websock.revoke(''), { code: 'FST_WEBSOCK_INVALID_TOPIC' })
  t.throws(() => websock.endJoins(''), { code: 'FST_WEBSOCK_INVALID_TOPIC' })
})

void t.test('on two nodes', async (t) => {
  const { network, here, there } = await startTwo(t)
  const rejoin = async (path = 'open'): Promise<any> => {
    const reply = await here.peer.enter(path, 'a', 'a')
    await there.peer.enter(path, 'a', 'a')
    await there.websock.subscriptionReady('a')
    return reply
  }

  await t.test('revoke sends its reason to the clients of both', async (t) => {
    const reason = { statusCode: 409, code: 'REMOVED', message: 'You were removed' }
    await here.websock.revoke('a', { ...reason, data: 'only for a declared code' })
    for (const { peer } of [here, there]) {
      t.strictSame(await peer.next(), { $ended: 'a', error: reason })
    }
  })

  await t.test('endJoins follows the earlier broadcasts', async (t) => {
    // A join that has no history to flush ends immediately.
    const reply = await rejoin('watch')
    for (const text of ['one', 'two']) here.websock.broadcast('a', { text })
    const ended = here.websock.endJoins('a')
    here.websock.broadcast('a', { text: 'too late' })
    await ended
    for (const { peer } of [here, there]) {
      t.strictSame(textsFor(reply, await peer.take(2)), ['one', 'two'])
      t.strictSame(await peer.rest(), ['a ended cleanly'])
    }
  })

  for (const [reason, code] of [
    [{ statusCode: 200 }, 'FST_WEBSOCK_INVALID_OPTION'],
    ['REMOVED', 'FST_WEBSOCK_INVALID_OPTION'],
    [{ code: 'REMOVED', data: 'x'.repeat(2 ** 20) }, 'FST_WEBSOCK_UNSENDABLE']
  ] as const) {
    await t.test(`an unusable reason still revokes, and rejects with ${code}`, async (t) => {
      await rejoin()
      await t.rejects(here.websock.revoke('a', reason as never), { code })
      for (const { peer } of [here, there]) {
        t.strictSame(await peer.next(), { $ended: 'a', error: REVOKED })
      }
    })
  }

  await t.test('in an outage, revoke acts on this node, rejects and logs', async (t) => {
    await rejoin()
    here.logs.length = 0
    network.goDown()
    void here.websock.revoke('other')
    await t.rejects(here.websock.revoke('a'), UNCONFIRMED)
    t.strictSame(await here.peer.next(), { $ended: 'a', error: REVOKED })
    t.strictSame(await there.peer.rest(), [])
    const errors = here.logs.filter(({ level }) => level === ERROR_LEVEL)
    t.strictSame(errors.map(({ topic, err }) => [topic, err?.code]), [
      ['other', UNCONFIRMED.code], ['a', UNCONFIRMED.code]
    ])
  })
})

void t.test('revoke rejects if the broker rejects its publication', async (t) => {
  const { here } = await startTwo(t, (engine) => ({
    ...engine,
    publish: async (topic, payload) => {
      if (topic === 't:a') throw new Error('not allowed')
      await engine.publish(topic, payload)
    }
  }))
  await t.rejects(here.websock.revoke('a'), UNCONFIRMED)
  await t.resolves(here.websock.revoke('b'))
})

const NAME = 'room lobby'
const history = topic(NAME, { keep: { messages: 10, ms: 60_000 } })

/** Joins a room with history, whose join first makes the given call. */
async function join (t: Test, prepare: (call: any) => unknown = () => {}) {
  const room = procedure.join({
    message: typed(),
    async handler (_input, call) {
      await prepare(call)
      await call.follow(history)
    }
  })
  const started = await start(t, { room })
  await started.peer.enter('room', 1)
  return started
}

const PREPARATIONS: Record<string, (call: any) => unknown> = {
  'only follows': () => {},
  'also tracks presence under that name': (call) => call.track(NAME, 'ann'),
  'has called revokeOn': (call) => call.revokeOn(NAME),
  'has a listener on the server beside it': (call) => { call.server.websock.subscribe(NAME, {}) }
}

for (const [name, prepare] of Object.entries(PREPARATIONS)) {
  void t.test(`revoke ends the join of a kept topic that ${name}`, async (t) => {
    const { peer, logs, websock } = await join(t, prepare)
    await websock.revoke(NAME)
    await websock.revoke(NAME)
    await websock.broadcast(history, { text: 'after' })
    t.strictSame(await peer.rest(), ['1 ended 403'])
    t.strictSame(messagesOf(logs), [])
  })
}

void t.test('revoke accepts the kept topic itself', async (t) => {
  const { peer, websock } = await join(t)
  await websock.revoke(history)
  t.strictSame(await peer.rest(), ['1 ended 403'])
})
