import Fastify from 'fastify'
import t from 'tap'
import { skipWithoutLocal as skip } from '../engines/local-nodes.ts'
import { createFolder } from '../helpers/brokers.ts'
import { connect } from '../helpers/client.ts'
import { echo } from '../helpers/server.ts'
import { falseToken, post, startPolling } from '../polling/helpers.ts'
import { loadCurrent, loadRelease } from './release.ts'

const OLD = loadRelease(t, '32e6d61e')

void t.test('a token that names a node of 0.5.0 is not relayed to it', { skip }, async (t) => {
  const folder = createFolder(t)
  const old = Fastify()
  t.teardown(() => old.close())
  await old.register(OLD.default, { engine: OLD.localEngine(folder) })
  old.get('/', { websocketHandler: { init: (_args, ws) => ws.push(ws.id, {}) } })
  const oldUrl = await old.listen({ host: '127.0.0.1', port: 0 })
  await old.websock.engineReady()
  const engine = loadCurrent().localEngine(folder)
  const { app, http } = await startPolling(t, echo, {}, { websock: { engine } })
  await app.websock.engineReady()
  t.equal(app.websock.stats().presence.nodes, 2)

  const id = String(await (await connect(t, oldUrl)).next())
  t.equal((await post(http('/'), `poll ${falseToken(id)} 0`)).status, 410)
  t.equal(app.websock.stats().polling?.relayed, 0)
})
