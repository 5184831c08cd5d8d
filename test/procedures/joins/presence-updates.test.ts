import t from 'tap'
import { typed, type Websock } from '../../../src/index.ts'
import { countIterationSteps } from '../../helpers/iteration-steps.ts'
import { procedure, start, type RouteSpec } from '../../helpers/procedures/server.ts'
import type { Teardown } from '../../helpers/server.ts'
import { gate } from '../../helpers/until.ts'

const PROCEDURES = {
  enter: procedure.join({
    input: typed(),
    async handler (meta, call) {
      await call.revokeOn('access')
      call.track('room', 'ann', meta)
    }
  }),
  update: procedure.mutation({
    input: typed(), handler (meta, { ws }) { ws.track('room', 'ann', meta) }
  })
}

/** Both the mutation `update` and a plain message change the entry with `ws.track`. */
function startRoom (t: Teardown, spec: RouteSpec = {}, procedures: object = {}) {
  const handleIn = ({ meta }: any, _state: unknown, ws: any): void => {
    ws.track('room', 'ann', meta)
  }
  return start(t, { ...PROCEDURES, ...procedures }, {
    ...spec, schemas: { receive: typed() }, handler: { handleIn, ...spec.handler }
  })
}

const metasOf = (websock: Websock): unknown[] => websock.presence('room').map(({ meta }) => meta)

const UPDATES: Record<string, (meta: string) => object> = {
  'a mutation': (input) => ({ $call: 'update', input }),
  'a message': (meta) => ({ meta })
}

for (const [source, buildUpdate] of Object.entries(UPDATES)) {
  for (const ending of ['left', 'revoked']) {
    void t.test(`an entry changed by ${source} ends with its ${ending} join`, async (t) => {
      const { peer, websock } = await startRoom(t)
      await peer.enter('enter', 1, 'active')
      for (const meta of ['away', 'busy']) peer.send(buildUpdate(meta))
      await peer.rest()
      t.strictSame(metasOf(websock), ['busy'])
      if (ending === 'left') peer.leave(1)
      else await websock.revoke('access')
      await peer.rest()
      t.strictSame(metasOf(websock), [])
    })
  }
}

void t.test('an update lasts until the last join of the entry ends', async (t) => {
  const { peer, websock } = await startRoom(t)
  for (const ref of [1, 2]) await peer.enter('enter', ref, ref)
  await peer.ask('update', 'away')
  peer.leave(2)
  await peer.rest()
  t.strictSame(metasOf(websock), ['away'])
})

void t.test('an update that succeeds after the join has ended leaves no entry', async (t) => {
  const stored = gate()
  const slowUpdate = procedure.mutation({
    concurrent: true,
    handler (_input, { ws }) {
      ws.track('room', 'ann', 'away')
      return stored.opened
    }
  })
  const { peer, websock } = await startRoom(t, {}, { slowUpdate })
  await peer.enter('enter', 1)
  peer.call('slowUpdate', 2)
  peer.leave(1)
  await peer.rest()
  stored.open()
  t.strictSame(await peer.next(), { $reply: 2 })
  t.strictSame(metasOf(websock), [])
})

void t.test('an entry that the connection tracked before the join outlives it', async (t) => {
  const { peer, websock } = await startRoom(t)
  await peer.ask('update', 'online')
  await peer.enter('enter', 1, 'active')
  await peer.ask('update', 'away')
  peer.leave(1)
  await peer.rest()
  t.strictSame(metasOf(websock), ['away'])
})

for (const order of ['oldest', 'newest']) {
  void t.test(`leaving many joins of one entry, ${order} first, is not quadratic`, async (t) => {
    const refs = Array.from({ length: 1_000 }, (_, ref) => ref)
    const { peer, websock } = await startRoom(t)
    for (const ref of refs) peer.join('enter', ref, ref)
    await peer.take(refs.length)
    const steps = countIterationSteps(t)
    for (const ref of order === 'oldest' ? refs : refs.toReversed()) peer.leave(ref)
    await peer.ask('state')
    t.ok(steps() < 50 * refs.length, `${steps()} steps`)
    t.strictSame(metasOf(websock), [])
  })
}

void t.test('a join above maxPresenceBytes gets 409, and a mutation a logged 500', async (t) => {
  const thrown: unknown[] = []
  const mapError = (error: any): void => { thrown.push([error.code, error.statusCode]) }
  const options = { maxPresenceBytes: 100 }
  const { peer, logs } = await startRoom(t, { options, handler: { mapError } })
  const meta = 'x'.repeat(100)
  const { error } = await peer.enter('enter', 1, meta)
  t.strictSame([error.statusCode, error.code], [409, 'FST_WEBSOCK_TOO_MANY_JOINS'])
  t.match(error.message, /100 bytes of presence \(`maxPresenceBytes`\)/)
  t.strictSame(thrown, [['FST_WEBSOCK_UNTRACKABLE', 500]], 'call.track throws its usual error')
  t.strictSame(logs, [])
  t.equal((await peer.ask('update', meta)).error.statusCode, 500)
})

void t.test('a join with a meta that can never be tracked gets 500', async (t) => {
  const { peer } = await startRoom(t)
  const { error } = await peer.enter('enter', 1, 'x'.repeat(9_000))
  t.equal(error.statusCode, 500)
})
