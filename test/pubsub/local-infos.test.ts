import t from 'tap'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { connect } from '../helpers/client.ts'
import { startRoute } from '../helpers/server.ts'

void t.test('with an engine, local infos keep their object identity', async (t) => {
  const { app, url } = await startRoute(t, {
    init (_request, ws) { ws.subscribe('jobs'); return ws.push('ready') },
    handleInfo: (info) => { (info as { reply?: (text: string) => void }).reply?.('done') }
  }, {}, { websock: { engine: new MemoryNetwork().createEngine() } })
  await app.websock.engineReady()
  await (await connect(t, url('/'))).next()
  const got: unknown[] = []
  app.websock.subscribe('jobs', { handleInfo: (info) => { got.push(info) } })
  let reply!: (text: string) => void
  const replied = new Promise((resolve) => { reply = resolve })
  for (const info of [
    { event: 'failed', error: new Error('x') },
    { event: 'ask', reply },
    new (class Job { id = 1; getLabel = () => 'job' })(),
    { query: new URLSearchParams('a=1') },
    { matches: /x/ }
  ]) {
    app.websock.publish('jobs', info)
    t.equal(got.at(-1), info)
  }
  t.equal(await replied, 'done')
})
