import Fastify from 'fastify'
import t from 'tap'
import websock from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'

for (const [name, log] of [['a logger', console], ['null', null]] as const) {
  void t.test(`rejects an engine whose log is ${name}`, async (t) => {
    const app = Fastify()
    t.teardown(() => app.close())
    const engine = { ...new MemoryNetwork().createEngine(), log }
    await t.rejects(async () => { await app.register(websock, { engine: engine as never }) }, {
      code: 'FST_WEBSOCK_INVALID_OPTION',
      message: /whose log is absent or an EngineLog/
    })
  })
}
