import t from 'tap'
import { connect } from '../../src/testing/index.ts'
import { startServer } from '../helpers/server.ts'
import { storeRoute } from '../helpers/store-route.ts'
import { readPage } from './pages.ts'

const PAGE = readPage('docs/reference/wire-protocol.md')

void t.test("the server sends the replies of the page's exchange with `replies`", async (t) => {
  const { app } = await startServer(t, (app) => app.get('/', storeRoute))
  const client = await connect(app, '/', { codec: 'raw', timeoutMs: 20_000 })
  const [, exchange = ''] = /^## Routes with[^]*?```text\n([^]*?)```/m.exec(PAGE) ?? []
  const lines = exchange.trim().split('\n')
  t.equal(lines.length, 4)
  for (const line of lines) {
    if (line.startsWith('→')) client.sendRaw(line.slice(2))
    else t.equal(await client.next(), line.slice(2))
  }
})
