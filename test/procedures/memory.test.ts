import t from 'tap'
import { KIB, MIB, retainedBy } from '../helpers/memory.ts'
import { aborted, procedure, start } from './server.ts'

void t.test('calls do not retain an oversized `since`', async (t) => {
  const watch = procedure.join({ handler () {} })
  const wait = procedure.query({ handler: (_input, { signal }) => aborted(signal) })
  const { peer } = await start(t, { watch, wait })
  const since = 'x'.repeat(256 * KIB)
  const bytes = await retainedBy(async () => {
    for (let index = 0; index < 40; index++) {
      peer.send({ $call: 'watch', kind: 'join', ref: `join ${index}`, since })
      peer.send({ $call: 'wait', ref: `query ${index}`, since })
    }
    t.equal((await peer.rest()).length, 40)
  })
  t.ok(bytes < 4 * MIB, `${bytes} bytes`)
})
