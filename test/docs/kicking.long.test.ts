import t from 'tap'
import { startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { startBusyNode } from '../helpers/busy-node.ts'
import { connect } from '../helpers/client.ts'
import { until } from '../helpers/until.ts'
import { addGuide } from './kicking-guide.ts'

const loginOf = () => ({ user: 'ann', session: 'first' })
const sessions = { isActive: async () => true, endAll: async () => {} }

void t.test('logOut succeeds on a busy node', { skip: skipWithout('redis-server') }, async (t) => {
  const { port } = await startRedis(t)
  let logOut!: (user: string) => Promise<void>
  const near = await startBusyNode(t, port, (app) => { logOut = addGuide(app, loginOf, sessions) })
  const far = await startBusyNode(t, port, (app) => addGuide(app, loginOf, sessions))
  const ann = await connect(t, far.url('/ws'))
  await until(() => near.app.websock.presence('user ann').length === 1)

  await t.resolves(logOut('ann'))
  t.strictSame(await ann.closed, { code: 4401, reason: 'logged out' })
})
