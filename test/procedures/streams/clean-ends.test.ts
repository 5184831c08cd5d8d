import t from 'tap'
import { z } from 'zod'
import { typed } from '../../../src/index.ts'
import { KIB } from '../../helpers/memory.ts'
import { brief, procedure, start } from '../../helpers/procedures/server.ts'
import { gate } from '../../helpers/until.ts'

// A clean end is final, so a join that has missed a message must not get one.

for (const slowPeer of ['close', 'wait'] as const) {
  void t.test(`no clean end follows a broadcast that overflows: ${slowPeer}`, async (t) => {
    const watch = procedure.join({
      message: typed(),
      handler: (_input, { subscribe }) => subscribe('job')
    })
    const options = { slowPeer, maxBufferedBytes: 64 * KIB }
    const { peer, websock } = await start(t, { watch }, { options })
    await peer.enter('watch', 1)
    const lines = 500
    for (let line = 0; line < lines; line++) websock.broadcast('job', 'x'.repeat(64 * KIB))
    await websock.endJoins('job')

    t.equal((await peer.client.closed).code, 1013)
    const { received } = peer.client
    t.ok(received.length < lines, 'messages are missing')
    t.strictSame(received.filter((frame) => frame.includes('$ended')), [])
  })
}

void t.test('no clean end follows a broadcast that the schema rejects', async (t) => {
  const watch = procedure.join({
    message: z.string(),
    handler: (_input, { subscribe }) => subscribe('job')
  })
  const { peer, websock } = await start(t, { watch }, { zod: true })
  await peer.enter('watch', 1)
  websock.broadcast('job', 42)
  await websock.endJoins('job')
  t.strictSame(await peer.rest(), ['1 ended 500'])
})

void t.test('what an ending join broadcasts does not overtake held messages', async (t) => {
  const proceed = gate()
  t.teardown(proceed.open)
  const watch = procedure.join({
    input: typed(),
    message: typed(),
    concurrent: true,
    async handler (isSlow, { subscribe, signal, server }) {
      await subscribe('room')
      signal.addEventListener('abort', () => server.websock.broadcast('room', 'second'))
      if (isSlow) await proceed.opened
    }
  })
  const { peer, websock } = await start(t, { watch })
  await peer.enter('watch', 1, false)
  peer.join('watch', 2, true)
  await peer.rest()
  websock.broadcast('room', 'first')
  peer.leave(2)
  const frames = (await peer.take(3)).map(brief)
  t.strictSame(frames, ['broadcast "first"', 'broadcast "second"', '2 499'])
  proceed.open()
})
