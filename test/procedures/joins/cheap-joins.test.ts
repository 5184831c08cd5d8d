import crypto from 'node:crypto'
import t from 'tap'
import { z } from 'zod'
import { captureBuiltin } from '../../helpers/builtins.ts'
import { procedure, start } from '../../helpers/procedures/server.ts'

void t.test('leaving and joining again needs no hash, stack trace or timer', async (t) => {
  const reasons: Error[] = []
  const watch = procedure.join({
    message: z.string(),
    handler (_input, call) {
      call.defer(() => reasons.push(call.signal.reason))
      void call.subscribe('room')
    }
  })
  const { peer } = await start(t, { watch }, { zod: true, options: { terminateTimeoutMs: 4321 } })
  const { topics } = await peer.enter('watch', 1)
  const hashes = captureBuiltin(t, crypto, 'createHash', crypto.createHash)
  const timers = t.capture(globalThis, 'setTimeout', setTimeout)
  const { stackTraceLimit } = Error
  peer.leave(1)

  t.strictSame((await peer.enter('watch', 2)).topics, topics)
  t.equal(hashes().length, 0)
  t.strictSame(timers().filter(({ args }) => args[1] === 4321), [])
  t.strictSame(reasons.map(({ stack }) => stack), [
    'FastifyError: The client has cancelled this call'
  ])
  t.equal(Error.stackTraceLimit, stackTraceLimit)
})
