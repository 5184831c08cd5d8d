import { createRequire } from 'node:module'
import { compileFunction } from 'node:vm'
import { transformSync } from 'esbuild'
import t from 'tap'
import { createProcedure, typed } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import { namedBlocksOf, readPage } from '../../helpers/manual/pages.ts'
import { startServer } from '../../helpers/server.ts'

const require = createRequire(import.meta.url)
const PAGE = readPage('docs/guides/debugging.md')

void t.test('the frame of the wscat command is a call, which the call logger logs', async (t) => {
  const blocks = namedBlocksOf(readPage('docs/reference/metrics.md'))
  const { text } = blocks.find(({ name }) => name === 'call-logger.ts')!
  compileFunction(transformSync(text, { loader: 'ts', format: 'cjs' }).code, ['require'])(require)
  const add = createProcedure().mutation({ input: typed(), handler: (input) => input })
  const { url, logs } = await startServer(t, (app) => {
    app.get('/ws', { websocketHandler: { procedures: { notes: { add } } } })
  }, { level: 'info' })

  // Only single quotes keep a shell from expanding `$call`.
  const [, frame = ''] = /^npx wscat .* -x '([^']+)'$/m.exec(PAGE)!
  const client = await connect(t, url('/ws'))
  const reply = await client.askJson(JSON.parse(frame))
  t.strictSame(reply, { $reply: null, result: { text: 'Hello' } })
  t.equal(logs.filter(({ msg }) => /^notes\.add 200 \d+\.\d ms$/.test(String(msg))).length, 1)
})
