import t from 'tap'
import { brief, procedure, start, statusError } from '../../helpers/procedures/server.ts'

void t.test('a join above maxPresenceBytes keeps the status that mapError chose', async (t) => {
  const { peer } = await start(t, {
    online: procedure.join({ handler: (_input, { track }) => track('room', 'ann', 'x'.repeat(99)) })
  }, { options: { maxPresenceBytes: 100 }, handler: { mapError: () => statusError(507) } })
  t.equal(brief(await peer.enter('online', 1)), '1 507')
})
