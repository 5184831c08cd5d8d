import t from 'tap'
import { typed } from '../../src/index.ts'
import { startUntyped } from '../helpers/server.ts'

for (const key of ['replies', 'joins', 'recieve']) {
  void t.test(`the unknown key schema.websocket.${key} fails at startup`, async (t) => {
    const starting = startUntyped(t, {
      schema: { websocket: { receive: typed(), send: typed(), [key]: { open: typed() } } },
      websocketHandler: { on: { event: { open () {} } } }
    })
    await t.rejects(starting, {
      code: 'FST_WEBSOCK_INVALID_SCHEMA',
      message: new RegExp(`\`schema\\.websocket\\.${key}\`.*the known schemas are receive, send`)
    })
  })
}
