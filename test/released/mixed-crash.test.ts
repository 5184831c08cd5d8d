// A node of one version crashes or shuts down beside a node of the other.
import t, { type Test } from 'tap'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { exactTest, type FrozenClock } from '../helpers/frozen-clock.ts'
import { loadBaseline, loadCurrent, type ServerLibrary } from './baseline.ts'
import { createNode } from './nodes.ts'

/** Covers the silence and a small round. */
const ROUND_MS = 20_000

const baseline = loadBaseline(t).server
const current = loadCurrent().server

exactTest('a current node reloads after the crash of a baseline node', async (t, clock) => {
  const { network, reader, other } = await startPair(t, clock, current, baseline, 'WebSocket')
  network.goDown(other.engine)
  await clock.advance(ROUND_MS)
  t.equal(reader.gaps.length, 1)
  t.match(reader.problems, [/another node is silent/])
})

for (const routes of ['WebSocket', 'HTTP'] as const) {
  exactTest(`the shutdown of a baseline node with ${routes} routes reloads nothing`,
    async (t, clock) => {
      const { reader, other } = await startPair(t, clock, current, baseline, routes)
      await clock.runUntilSettled(other.app.close())
      await clock.advance(ROUND_MS)
      t.strictSame([reader.gaps, reader.problems], [[], []])
    })

  exactTest(`a baseline node accepts a current node with ${routes} routes, and ignores its crash`,
    async (t, clock) => {
      const { network, reader, other } = await startPair(t, clock, baseline, current, routes)
      network.goDown(other.engine)
      await clock.advance(ROUND_MS)
      t.strictSame([reader.gaps, reader.problems], [[], []])
    })
}

exactTest("a baseline node's revocation waits for no current node with only HTTP routes",
  async (t, clock) => {
    const { network, reader, other } = await startPair(t, clock, baseline, current, 'HTTP')
    network.goDown(other.engine)
    const revoked = reader.app.websock.revoke('board')
    await clock.runUntilSettled(revoked)
    await t.resolves(revoked)
  })

async function startPair (
  t: Test, clock: FrozenClock, ofReader: ServerLibrary, ofOther: ServerLibrary,
  routes: 'WebSocket' | 'HTTP'
) {
  const network = new MemoryNetwork()
  const reader = await startNode(t, ofReader, network, 'WebSocket')
  const other = await startNode(t, ofOther, network, routes)
  await clock.advance(4_000)
  t.equal(reader.app.websock.stats().presence.nodes, 2, 'it has heard the other node')
  return { network, reader, other }
}

async function startNode (
  t: Test, library: ServerLibrary, network: MemoryNetwork, routes: 'WebSocket' | 'HTTP'
) {
  const engine = network.createEngine()
  const { app, problems } = await createNode(t, library, { engine })
  const gaps: number[] = []
  if (routes === 'WebSocket') app.get('/', { websocketHandler: { handleIn () {} } })
  app.websock.subscribe('board', { handleGap ({ ms }) { gaps.push(ms) } })
  await app.listen({ host: '127.0.0.1', port: 0 })
  return { app, engine, gaps, problems }
}
