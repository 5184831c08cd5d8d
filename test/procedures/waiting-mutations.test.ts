import t, { type Test } from 'tap'
import { typed } from '../../src/index.ts'
import { procedure, start } from '../helpers/procedures/server.ts'
import { gate, until } from '../helpers/until.ts'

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
