import t from 'tap'
import { typed } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { startUntyped } from '../helpers/server.ts'

void t.test('a join above maxPresenceBytes keeps the status that mapError chose', async (t) => {
  const server = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed(), joins: { enter: typed() } } },
    websocketOptions: { maxPresenceBytes: 100 },
    websocketHandler: {
      mapError: () => Object.assign(new Error('full'), { statusCode: 507 }),
      on: {
        type: {
          enter (_message, _state, ws) {
            ws.track('room', 'ann', 'x'.repeat(500))
            return ws.reply({})
          }
        }
      }
    }
  })
  const client = await connect(t, server.url('/'))
  client.socket.send(JSON.stringify({ type: 'enter', ref: 1 }))
  t.match(await client.nextJson(), { $reply: 1, error: { statusCode: 507 } })
})
