// Runs the advice of "Personal data in logs".
import Fastify, { type FastifyServerOptions } from 'fastify'
import t from 'tap'
import websock from '../../../src/index.ts'
import { connect, refused } from '../../helpers/client.ts'
import { runBlockWithImports } from '../../helpers/manual/run-block.ts'
import { echo, listen, type App } from '../../helpers/server.ts'
import { watchProcess } from '../../helpers/until.ts'

void t.test('no entry has the token of a query, and errors are still logged', async (t) => {
  const warnings = watchProcess(t, 'warning')
  const entries: string[] = []
  const stream = { write: (entry: string) => entries.push(entry) }
  let app!: App
  const fastify = ({ logger }: FastifyServerOptions) =>
    (app = Fastify({ logger: { ...logger as object, level: 'trace', stream } }) as never)
  await runBlockWithImports('docs/reference/log-messages.md', 'redact', {}, { fastify })
  t.teardown(() => app.close())
  await app.register(websock)
  app.get('/echo', { websocketHandler: echo })
  app.get('/unported', { websocket: true }, () => {})
  app.get('/failing', {
    onRequest: async () => { throw new Error('the hook has failed') },
    websocketHandler: echo
  })
  const { url } = await listen(app)

  await connect(t, url('/echo?token=secret'))
  await connect(t, url('/unported?token=secret'))
  for (const [path, status] of [['/missing', 404], ['/failing', 500], ['/%zz', 400]] as const) {
    t.equal((await refused(url(`${path}?token=secret`))).status, status)
  }
  const foreign = await refused(url('/echo?token=secret'), { origin: 'https://other.example.com' })
  t.equal(foreign.status, 403)
  t.equal((await app.inject('/echo?token=secret')).statusCode, 426)
  t.equal((await app.inject('/missing?token=secret')).statusCode, 404)
  await app.close()

  t.strictSame(entries.filter((entry) => entry.includes('secret')), [])
  t.match(entries.join(''), '"url":"/missing"')
  t.match(entries.join(''), 'the hook has failed')
  t.strictSame(warnings, [])
})
