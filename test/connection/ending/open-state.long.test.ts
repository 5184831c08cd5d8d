import { queryObjects } from 'node:v8'
import t from 'tap'
import { createProcedure, typed } from '../../../src/index.ts'
import { Termination } from '../../../src/server/connection/ending/termination.ts'
import { openRaw, text } from '../../helpers/raw.ts'
import { startServer } from '../../helpers/server.ts'

void t.test('messages, calls and tasks create no state for the ending', async (t) => {
  const greet = createProcedure().query({ handler: () => 'called' })
  const { port } = await startServer(t, (app) => app.get('/', {
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketHandler: {
      procedures: { greet },
      handleIn (_message, _state, ws) { ws.run(async () => { ws.send('ran') }) }
    }
  }))
  const client = await openRaw(t, port, { path: '/?websock-handover=r' })
  client.write(text('{}')).write(text('{"$call":"greet","ref":"1"}'))
  await client.until(({ text }) => text.includes('ran') && text.includes('called'))
  t.equal(queryObjects(Termination, { format: 'count' }), 0)
})
