import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import { withBrokerTimeout } from '../../../src/server/scheduling/broker-timeout.ts'

void t.test('a response that arrived during a short stall beats the timeout', async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  t.teardown(() => server.close())
  await once(server, 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  t.teardown(() => client.destroy())
  const [[broker]] = await Promise.all([once(server, 'connection'), once(client, 'connect')])
  const response = once(client, 'data')
  // After this, the event loop runs its timers before it reads any socket.
  await turn()

  const deadline = performance.now() + 5
  const result = withBrokerTimeout(
    { backlogMovedAt: -Infinity }, () => deadline, response, () => new Error('timed out')
  )
  ;(broker as Socket).end('response')
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
  t.equal(String(await result), 'response')
})
