import t from 'tap'
import { connect, refused } from '../helpers/client.ts'
import { startRoute, startServer } from '../helpers/server.ts'

void t.test('an offer of only unlisted subprotocols logs one warning per route', async (t) => {
  const { url, logs } = await startServer(t, (app) => {
    app.get('/none', { websocketHandler: {} })
    app.get('/other', { websocketOptions: { subprotocols: ['v2'] }, websocketHandler: {} })
  }, { level: 'info' })
  for (const path of ['/none', '/none', '/other', '/other']) {
    await t.rejects(connect(t, url(path), { protocols: ['secret-offer'] }), /sent no subprotocol/)
  }
  const warnings = logs.filter(({ level }) => level >= 40)
  t.strictSame(warnings.map(({ route }) => route), ['/none', '/other'])
  t.match(warnings[0]?.msg, /only subprotocols that this route does not list.*`subprotocols`/)
  t.match(warnings[0]?.msg, "offer ['bearer', token] and list 'bearer'")
  t.notMatch(JSON.stringify(logs), 'secret-offer')
})

void t.test('no offer, or one with a listed subprotocol, logs nothing', async (t) => {
  const { url, logs } = await startRoute(t, {}, { subprotocols: ['v2'] })
  await connect(t, url('/'))
  await connect(t, url('/'), { protocols: ['token.secret', 'v2'] })
  t.strictSame(logs, [])
})

void t.test('`requireSubprotocol` rejects such an offer without that warning', async (t) => {
  const { url, logs } = await startRoute(t, {}, { subprotocols: ['v2'], requireSubprotocol: true })
  t.equal((await refused(url('/'), { protocols: ['v1'] })).status, 400)
  t.strictSame(logs, [])
})
