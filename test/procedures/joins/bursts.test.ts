import type { Test } from 'tap'
import { typed } from '../../../src/index.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { MIB } from '../../helpers/memory.ts'
import { procedure, start } from '../../helpers/procedures/server.ts'
import { turns } from '../../helpers/until.ts'

const MESSAGE = 'x'.repeat(MIB / 4)

/** Starts `count` joins for a paused peer. `sendAll` makes each send its first message. */
async function startJoins (t: Test, count: number) {
  const calls: Array<{ send (message: string): void }> = []
  const row = procedure.join({ handler (_input, call) { calls.push(call) } })
  const { peer } = await start(t, { row })
  for (let ref = 0; ref < count; ref++) peer.send({ $call: 'row', kind: 'join', ref })
  await peer.take(count)
  peer.client.socket.pause()
  async function sendAll (): Promise<void> {
    for (const call of calls) call.send(MESSAGE)
    await turns()
    peer.client.socket.resume()
  }
  return { peer, sendAll }
}

test('the first messages of joins may exceed maxBufferedBytes', async (t) => {
  const { peer, sendAll } = await startJoins(t, 60)
  await sendAll()
  await peer.take(60)
  t.strictSame(await peer.rest(), [], 'the connection stays open')
})

test('they close the connection above the limit of a burst', async (t) => {
  const { peer, sendAll } = await startJoins(t, 160)
  await sendAll()
  t.equal((await peer.client.closed).code, 1013)
})

test('no message follows one that has found no room', async (t) => {
  const calls: Array<{ send (message: string): void }> = []
  const row = procedure.join({
    message: typed<string>(),
    handler (_input, call) {
      void call.subscribe('rows')
      calls.push(call)
    }
  })
  const { peer, websock } = await start(t, { row })
  peer.send({ $call: 'row', kind: 'join', ref: 1 })
  await peer.take(1)
  const sizes = new Set<number>()
  peer.client.socket.on('message', (data: Buffer) => sizes.add(data.length))
  for (let count = 0; count < 160; count++) websock.broadcast('rows', MESSAGE)
  for (const message of ['lost', 'later']) calls[0]?.send(message)
  t.equal((await peer.client.closed).code, 1013)
  t.strictSame([...sizes].map((size) => size > MESSAGE.length), [true], 'only broadcasts')
})
