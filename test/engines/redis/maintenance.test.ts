import { once } from 'node:events'
import { connect, createServer, type AddressInfo } from 'node:net'
import { pipeline } from 'node:stream'
import t, { type Test } from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { startRedis } from '../../helpers/brokers.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { REDIS_CLIENTS } from '../../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startProxy } from '../../helpers/proxy.ts'

const skip = skipWithout('redis-server')

for (const { name, create } of REDIS_CLIENTS) {
  void t.test(`${name} loses no publication to a maintenance notification`, { skip }, async (t) => {
    const { port } = await startRedis(t)
    const service = await startManagedService(t, port)
    const newEndpoint = await startProxy(t, port)
    newEndpoint.pause()
    const node = await startEngine(t, redisEngine(create(service.port)))
    await node.subscribe('topic')

    service.announceMove(`127.0.0.1:${newEndpoint.port}`)
    for (const n of [1, 2, 3]) await node.publish('topic', n)
    await node.receives(3)
    t.strictSame([node.numbers, node.turns], [[1, 2, 3], ['up']])
  })
}

/** A proxy that sends maintenance notifications to the connections that have asked for them. */
async function startManagedService (t: Test, redisPort: number) {
  const interested = new Set<NodeJS.WritableStream>()
  const server = createServer((socket) => {
    socket.on('data', (data) => {
      if (/maint_notifications/i.test(data.toString())) interested.add(socket)
    })
    pipeline(socket, connect(redisPort, '127.0.0.1'), socket, () => interested.delete(socket))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => { server.close() })
  return {
    port: (server.address() as AddressInfo).port,
    announceMove (address: string): void {
      // A RESP 3 push: the type, a sequence number, the seconds left and the new address.
      const lines = ['>4', '$6', 'MOVING', ':1', ':15', `$${address.length}`, address, '']
      for (const socket of interested) socket.write(lines.join('\r\n'))
    }
  }
}
