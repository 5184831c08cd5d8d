import t from 'tap'
import type { Websock } from '../../src/index.ts'
import { countIterationSteps } from '../helpers/iteration-steps.ts'
import type { Teardown } from '../helpers/server.ts'
import { gate } from '../helpers/until.ts'
import { fail, start, statusError, type Callback, type RouteSpec } from '../requests/helpers.ts'

const track: Callback = ({ meta }, _state, ws) => {
  ws.track('room', 'ann', meta)
  return ws.reply()
}

function startRoom (t: Teardown, { requests, ...spec }: RouteSpec = {}) {
  return start(t, {
    joins: {
      enter (message, state, ws) {
        ws.subscribe('access')
        return track(message, state, ws)
      }
    },
    requests: { update: track, ...requests },
    others: { hint ({ meta }, _state, ws) { ws.track('room', 'ann', meta) } },
    ...spec
  })
}

const metasOf = (websock: Websock): unknown[] => websock.presence('room').map(({ meta }) => meta)

for (const event of ['update', 'hint']) {
  for (const ending of ['left', 'revoked']) {
    void t.test(`an entry changed by \`${event}\` ends with its ${ending} join`, async (t) => {
      const { peer, websock } = await startRoom(t)
      await peer.ask({ event: 'enter', ref: 1, meta: 'active' })
      peer.send({ event, meta: 'away' })
      peer.send({ event, meta: 'busy' })
      await peer.rest()
      t.strictSame(metasOf(websock), ['busy'])
      if (ending === 'left') peer.send({ $leave: 1 })
      else await websock.revoke('access')
      await peer.rest()
      t.strictSame(metasOf(websock), [])
    })
  }
}

void t.test('an update lasts until the last join of the entry ends', async (t) => {
  const { peer, websock } = await startRoom(t)
  for (const ref of [1, 2]) await peer.ask({ event: 'enter', ref, meta: ref })
  await peer.ask({ event: 'update', meta: 'away' })
  peer.send({ $leave: 2 })
  await peer.rest()
  t.strictSame(metasOf(websock), ['away'])
})

void t.test('a failed update restores the meta of the join', async (t) => {
  const { peer, websock } = await startRoom(t, {
    requests: { refuse: (...args) => track(...args) && fail(statusError(403)) }
  })
  await peer.ask({ event: 'enter', ref: 1, meta: 'active' })
  await peer.ask({ event: 'refuse', meta: 'away' })
  t.strictSame(metasOf(websock), ['active'])
})

void t.test('an update that succeeds after the join has ended leaves no entry', async (t) => {
  const stored = gate()
  const { peer, websock } = await startRoom(t, {
    requests: {
      slowUpdate (_message, _state, ws) {
        ws.track('room', 'ann', 'away')
        return ws.replyLater(() => stored.opened)
      }
    }
  })
  await peer.ask({ event: 'enter', ref: 1 })
  peer.send({ event: 'slowUpdate', ref: 2 })
  peer.send({ $leave: 1 })
  await peer.rest()
  stored.open()
  t.strictSame(await peer.next(), { $reply: 2, result: null })
  t.strictSame(metasOf(websock), [])
})

void t.test('an entry that the connection tracked before the join outlives it', async (t) => {
  const { peer, websock } = await startRoom(t)
  await peer.ask({ event: 'update', meta: 'online' })
  await peer.ask({ event: 'enter', ref: 1, meta: 'active' })
  await peer.ask({ event: 'update', meta: 'away' })
  peer.send({ $leave: 1 })
  await peer.rest()
  t.strictSame(metasOf(websock), ['away'])
})

for (const order of ['oldest', 'newest']) {
  void t.test(`leaving many joins of one entry, ${order} first, is not quadratic`, async (t) => {
    const refs = Array.from({ length: 1_000 }, (_, ref) => ref)
    const { peer, websock } = await startRoom(t)
    for (const ref of refs) peer.send({ event: 'enter', ref, meta: ref })
    await peer.take(refs.length)
    const steps = countIterationSteps(t)
    for (const ref of order === 'oldest' ? refs : refs.toReversed()) peer.send({ $leave: ref })
    await peer.state()
    t.ok(steps() < 50 * refs.length, `${steps()} steps`)
    t.strictSame(metasOf(websock), [])
  })
}

void t.test('a join above maxPresenceBytes gets 409, and a request a logged 500', async (t) => {
  const thrown: unknown[] = []
  const mapError = (error: any): void => { thrown.push([error.code, error.statusCode]) }
  const options = { maxPresenceBytes: 100 }
  const { peer, logs } = await startRoom(t, { options, handler: { mapError } })
  const meta = 'x'.repeat(100)
  const { error } = await peer.ask({ event: 'enter', ref: 1, meta })
  t.strictSame([error.statusCode, error.code], [409, 'FST_WEBSOCK_TOO_MANY_JOINS'])
  t.match(error.message, /100 bytes of presence \(`maxPresenceBytes`\)/)
  t.strictSame(thrown, [['FST_WEBSOCK_UNTRACKABLE', 500]], 'ws.track throws its usual error')
  t.strictSame(logs, [])
  t.equal((await peer.ask({ event: 'update', ref: 2, meta })).error.statusCode, 500)
})

void t.test('a join with a meta that can never be tracked gets 500', async (t) => {
  const { peer } = await startRoom(t)
  const { error } = await peer.ask({ event: 'enter', ref: 1, meta: 'x'.repeat(9_000) })
  t.equal(error.statusCode, 500)
})
