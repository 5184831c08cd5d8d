import type { Test } from 'tap'
import { createProcedure, topic, typed, type Engine } from '../../../src/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import { connect, type Client } from '../../helpers/client.ts'
import type { FrozenClock } from '../../helpers/frozen-clock.ts'
import type { CreateEngine } from '../../helpers/pubsub/two-nodes.ts'
import { startServer, type Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

interface Line { n: number, text?: string }

const logOf = (name: string) => topic<{ Message: Line }>(name, {
  keep: { messages: 1_000, ms: 60_000 }
})

const procedure = createProcedure()
const schemas = { input: typed<string>(), message: typed<Line>() }
const procedures = {
  watch: procedure.join({
    ...schemas,
    errors: { REMOVED: typed<{ at: Date }>() },
    async handler (name, call) {
      await call.revokeOn(`access ${name}`)
      await call.subscribe(name)
    }
  }),
  tail: procedure.join({
    ...schemas,
    async handler (name, call) { await call.follow(logOf(name)) }
  })
}

async function startNode (t: Teardown, engine: Engine) {
  const server = await startServer(t, (app) => {
    app.get('/', { websocketHandler: { procedures } })
  }, { websock: { engine } })
  const join = async (path: keyof typeof procedures, input: string): Promise<Client> => {
    const client = await connect(t, server.url('/'))
    const reply = await client.askJson<any>({ $call: path, kind: 'join', ref: 1, input })
    if (reply.error !== undefined) throw new Error(JSON.stringify(reply))
    return client
  }
  return { websock: server.app.websock, logs: server.logs, join }
}

/** Returns the numbers that a client receives until its join ends, and the last frame. */
async function readToEnd (client: Client): Promise<{ numbers: number[], end: unknown }> {
  const numbers: number[] = []
  for (;;) {
    const frame = await client.nextJson<{ $message?: Line }>()
    if (frame.$message === undefined) return { numbers, end: frame }
    numbers.push(frame.$message.n)
  }
}

/**
 * Runs the tests of `revoke` and `endJoins` that two nodes must pass with every engine. With a
 * frozen `clock`, time passes only while the nodes start.
 */
export async function testEndings (
  t: Test, createEngine: CreateEngine, clock?: FrozenClock
): Promise<void> {
  const nodes = [await startNode(t, await createEngine()), await startNode(t, await createEngine())]
  const [{ websock }] = nodes as [typeof nodes[0]]
  const ready = Promise.all(nodes.map((node) => node.websock.engineReady()))
  await clock?.runUntilSettled(ready)
  await ready
  const joinBoth = (path: keyof typeof procedures, name: string): Promise<Client[]> =>
    Promise.all(nodes.map((node) => node.join(path, name)))
  // Engines may carry large messages in another way than small ones.
  const lines = countUp(250).map((n) => n % 50 === 49 ? { n, text: 'x'.repeat(50_000) } : { n })
  const complete = { numbers: countUp(250), end: { $ended: 1 } }

  await t.test('revoke ends the joins on both nodes, with its reason', async (t) => {
    const clients = await joinBoth('watch', 'board')
    const at = new Date(0)
    const reason = { code: 'REMOVED', message: 'Removed' }
    await websock.revoke('access board', { ...reason, data: { at } })
    for (const client of clients) {
      const error = { statusCode: 403, ...reason, data: { at: at.toJSON() } }
      t.strictSame(await client.nextJson(), {
        $ended: 1, error, $dates: { error: { data: { at: 1 } } }
      })
    }
  })

  await t.test('endJoins follows the broadcasts on a plain topic', async (t) => {
    const clients = await joinBoth('watch', 'plain')
    for (const line of lines) websock.broadcast('plain', line)
    await websock.endJoins('plain')
    for (const client of clients) t.strictSame(await readToEnd(client), complete)
  })

  // In a cluster, the messages and the end of a topic may or may not share a server.
  for (const name of ['job 1', 'job 2', 'x'.repeat(1_024)]) {
    await t.test(`endJoins follows unawaited broadcasts on ${name.slice(0, 5)}`, async (t) => {
      const clients = await joinBoth('tail', name)
      for (const line of lines) void websock.broadcast(logOf(name), line)
      await websock.endJoins(logOf(name))
      for (const client of clients) t.strictSame(await readToEnd(client), complete)
    })
  }

  await t.test('nothing stays subscribed, and no error is logged', async (t) => {
    for (const node of nodes) {
      // Presence and the node's own topic remain.
      await until(() => node.websock.stats().engine?.topics === 2, 'unsubscribed at the broker')
      const { subscriptions, kept } = node.websock.stats()
      t.strictSame([subscriptions, kept.followers], [0, 0])
      t.strictSame(node.logs.filter(({ level }) => level >= 50), [])
    }
  })
}
