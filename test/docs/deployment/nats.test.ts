// Runs the close hook of the page "NATS".
import t, { type Test } from 'tap'
import { startNats } from '../../helpers/brokers.ts'
import { openNats } from '../../helpers/brokers/engines.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { turns, until } from '../../helpers/until.ts'
import { startWithCloseHook } from './close-hook.ts'

const HOOK = findCodeBlock('docs/deployment/nats.md', 'onClose')
const skip = skipWithout('nats-server')

void t.test('the hook waits for the last publication', { skip }, async (t) => {
  const { app, nats, connection, waiting } = await start(t)
  const receiver = await openNats(t, nats.port)
  const subscription = receiver.subscribe('orders')
  await receiver.flush()
  await nats.freeze()
  connection.publish('orders')
  const closed = app.close()
  await waiting
  await turns()
  t.equal(connection.isClosed(), false)
  nats.thaw()
  await closed
  t.equal(connection.isClosed(), true)
  await until(() => subscription.getReceived() === 1)
})

for (const [state, fail] of [['stopped', 'kill'], ['frozen', 'freeze']] as const) {
  void t.test(`the hook ends while the server is ${state}`, { skip }, async (t) => {
    const { app, nats, connection, expire } = await start(t)
    await nats[fail]()
    connection.publish('orders')
    expire()
    await app.close()
    t.equal(connection.isClosed(), true)
  })
}

void t.test('the hook accepts a connection that is already closed', { skip }, async (t) => {
  const { app, connection } = await start(t)
  await connection.close()
  await t.resolves(app.close())
})

async function start (t: Test) {
  const nats = await startNats(t)
  const connection = await openNats(t, nats.port, { servers: `127.0.0.1:${nats.port}` })
  return { nats, connection, ...await startWithCloseHook(t, HOOK, { connection }) }
}
