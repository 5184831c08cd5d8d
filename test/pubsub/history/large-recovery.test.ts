// Clients that return after a deploy share one queue of reads, and each has a deadline.
import t from 'tap'
import { MemoryNetwork } from '../../../src/engines/memory-engine.ts'
import { topic, typed, type EngineLog } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import { startServer } from '../../helpers/server.ts'

const CLIENTS = 10
const MESSAGES = 800
/** A page of 100 such messages is more than the 4 MiB that are cached for other clients. */
const TEXT = 'x'.repeat(42_000)
const MS_PER_PAGE = 200

void t.test('the history is not read once for each client that is far behind', async (t) => {
  const news = topic<{ Message: object }>('news', { keep: { messages: 5_000, ms: 600_000 } })
  const network = new MemoryNetwork({ log: true })
  const writer = await startServer(t, () => {}, { websock: { engine: network.createEngine() } })
  await writer.app.websock.engineReady()
  const since = await writer.app.websock.broadcast(news, {})
  for (let n = 0; n < MESSAGES; n++) await writer.app.websock.broadcast(news, { text: TEXT })

  // Time passes only while the broker sends pages.
  let pages = 0
  const startedAt = performance.now()
  t.capture(performance, 'now', () => startedAt + pages * MS_PER_PAGE)
  const engine = network.createEngine()
  const log = engine.log as EngineLog
  const read = log.read.bind(log)
  log.read = async (...args) => {
    const page = await read(...args)
    if (page.entries.length > 1) pages++
    return page
  }
  const reader = await startServer(t, (app) => {
    app.get('/', {
      schema: { websocket: { receive: typed(), send: typed() } },
      websocketHandler: {
        async handleIn (_message, _state, ws) {
          const { recovered } = await ws.follow(news, since)
          ws.unsubscribe(news)
          return ws.push(recovered)
        }
      }
    })
  }, { websock: { engine } })
  await reader.app.websock.engineReady()

  const clients = await Promise.all(
    Array.from({ length: CLIENTS }, () => connect(t, reader.url('/')))
  )
  const answers = await Promise.all(clients.map((client) => client.ask('{}')))
  t.strictSame(answers, Array(CLIENTS).fill('true'))
  t.ok(pages <= 2 * CLIENTS, `${pages} pages were read`)
})
