import t from 'tap'
import { TEXT_PING } from '../../../src/wire/text-ping.ts'
import { openRaw, text, wireUntilClose } from '../../helpers/raw.ts'
import { startServer } from '../../helpers/server.ts'
import { typed } from '../../../src/index.ts'

void t.test('only the first text ping is exempt from the rate limit', async (t) => {
  const server = await startServer(t, async (app) => {
    app.get('/', {
      schema: { websocket: { receive: typed<number>(), send: typed<number>() } },
      websocketOptions: { rateLimit: { messages: 2, intervalMs: 3_600_000 } },
      websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
    })
  })
  const raw = await openRaw(t, server.port)
  raw.write(Buffer.concat([TEXT_PING, '1', TEXT_PING, '2'].map((data) => text(data))))
  const frames = await wireUntilClose(raw)
  t.strictSame(
    frames.filter((frame) => frame !== `text ${TEXT_PING}`), ['text 1', 'close 1008 rate limit']
  )
})
