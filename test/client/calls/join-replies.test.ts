// Joins that start together have more replies than the server's send buffer holds.
import t from 'tap'
import { createApi, joinRoom } from '../../../src/client/index.ts'
import { typed } from '../../../src/index.ts'
import { connect } from '../../helpers/client/connect.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { startUntyped } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const JOINS = 100
const SNAPSHOT = 'x'.repeat(200_000)

for (const slowPeer of ['close', 'drop', 'wait'] as const) {
  for (const concurrent of [false, true]) {
    const title = `joins and rejoins succeed with slowPeer '${slowPeer}', concurrent: ${concurrent}`
    void t.test(title, async (t) => {
      const row = procedure.join({
        concurrent,
        handler (_input, call) {
          call.send('first')
          return concurrent ? Promise.resolve(SNAPSHOT) : SNAPSHOT
        }
      })
      const { url } = await startUntyped(t, {
        schema: { websocket: { receive: typed(), send: typed() } },
        websocketOptions: { slowPeer, maxBufferedBytes: 100_000 },
        websocketHandler: {
          handleIn: (_message, _state, ws) => ws.close(1012),
          procedures: { row, ping: procedure.query({ handler: () => null }) }
        }
      })
      const client = connect(t, url('/'))
      const api: any = createApi(client as never)
      const seen = { joins: 0, messages: 0, closes: [] as number[] }
      client.subscribe((state) => { if (state.status === 'waiting') seen.closes.push(state.code) })
      await api.ping()
      for (let count = 0; count < JOINS; count++) {
        joinRoom(api.row, undefined, {
          onJoin: () => { seen.joins++ },
          onMessage: () => { seen.messages++ }
        })
      }
      await until(() => seen.messages === JOINS || seen.closes.length > 0)
      t.strictSame(seen, { joins: JOINS, messages: JOINS, closes: [] })

      client.send({ event: 'restart' })
      await until(() => seen.messages === 2 * JOINS || seen.closes.length > 1)
      t.strictSame(seen, { joins: 2 * JOINS, messages: 2 * JOINS, closes: [1012] })
    })
  }
}
