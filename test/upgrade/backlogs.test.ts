// The queued messages of a client that has left count for its key, and for nobody else.
import t from 'tap'
import { connect } from '../helpers/client.ts'
import { startRoute } from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'

void t.test('a key with more backlogs than its limit is rejected until one is done', async (t) => {
  const recovered = gate()
  let saved = 0
  const { url } = await startRoute(t, {
    async handleIn () {
      await recovered.opened
      saved++
    }
  }, {}, {
    websock: { maxConnections: 2, maxConnectionsPerKey: { max: 1, key: ({ url }) => url } }
  })
  t.teardown(recovered.open)
  /** Retries, because the server may see the end of the last socket after its client. */
  async function visit (user: string): Promise<void> {
    await until(async () => {
      const client = await connect(t, url(`/?${user}`)).catch(() => undefined)
      if (client === undefined) return false
      client.send('running')
      client.send('queued')
      client.close()
      await client.closed
      return true
    })
  }
  await visit('ann')
  await visit('ann')
  await visit('bob')
  await t.rejects(connect(t, url('/?ann')), /429/)
  recovered.open()
  await until(() => saved === 6)
  await visit('ann')
})
