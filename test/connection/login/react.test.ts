import t from 'tap'
import { createProcedure } from '../../../src/index.ts'
import { injectWebSocket } from '../../../src/testing/index.ts'
import { loadReact, renderHook } from '../../helpers/client/react.ts'
import { apiOf } from '../../helpers/example/plugins.ts'
import { skipSeconds, startLogin } from '../../helpers/login.ts'
import { until } from '../../helpers/until.ts'

void t.test('a join outlasts an expiry without an error', async (t) => {
  let joins = 0
  const room = createProcedure().join({ handler: () => ++joins })
  const { app, handled, open, sign } = await startLogin(t, { handler: { procedures: { room } } })
  const { client, ends } = open({
    auth: { user: 'ann', getToken: () => sign('ann', 1800) }, WebSocket: injectWebSocket(app)
  })
  const api = apiOf(client)
  const react = loadReact()
  const errors = new Set<unknown>()
  const hook = renderHook(t, react, () => {
    const join = react.hooks.useJoin(api.room, undefined) as any
    errors.add(join.error)
    return join
  }, {})
  await hook.until(({ status }) => status === 'live')

  skipSeconds(t, 1801)
  client.send({ value: 2 })
  await hook.until(({ status, value }) => status === 'live' && value === 2)
  await until(() => handled.length === 2)
  t.strictSame([ends, [...errors]], [['3000 login expired'], [undefined]])
})
