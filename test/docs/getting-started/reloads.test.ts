// Runs the advice of the migration page on a close listener that deletes a user's entry.
import t from 'tap'
import { connect } from '../../helpers/client.ts'
import { startRoute } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'

void t.test('comparing ws.id keeps an entry when terminate follows the next init', async (t) => {
  const entries = new Map<string, string>()
  const callbacks: string[] = []
  const work = gate()
  const { app, url } = await startRoute(t, {
    init (_args, ws) {
      callbacks.push('init')
      entries.set('ann', ws.id)
      ws.run(() => work.opened)
      return ws.push(ws.id)
    },
    terminate (_reason, _state, ws) {
      callbacks.push('terminate')
      if (entries.get('ann') === ws.id) entries.delete('ann')
    }
  }, { terminateTimeoutMs: 60_000 })

  const oldPage = await connect(t, url('/'))
  oldPage.close()
  await oldPage.closed
  const newPage = await connect(t, url('/'))
  const newId = await newPage.next()
  work.open()
  await until(() => callbacks.includes('terminate'))
  t.strictSame(callbacks, ['init', 'init', 'terminate'])
  t.equal(entries.get('ann'), newId)

  await app.close()
  t.equal(entries.size, 0)
})
