import { once } from 'node:events'
import { connect, createServer, type AddressInfo } from 'node:net'
import type { Teardown } from '../../helpers/server.ts'

/** A proxy that resets connections that are idle for `idleMs`. */
export async function idleProxy (
  t: Teardown, target: number, idleMs: number
): Promise<{ port: number }> {
  const server = createServer((client) => {
    const upstream = connect(target, '127.0.0.1')
    client.pipe(upstream).pipe(client)
    for (const socket of [client, upstream]) {
      socket.on('error', () => {}).on('close', () => { client.destroy(); upstream.destroy() })
    }
    client.setTimeout(idleMs, () => {
      // If this process was blocked, first read the bytes that have arrived in the meantime.
      const before = client.bytesRead
      setImmediate(() => { if (client.bytesRead === before) client.resetAndDestroy() })
    })
    t.teardown(() => client.destroy())
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => server.close())
  return { port: (server.address() as AddressInfo).port }
}
