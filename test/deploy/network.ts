import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import type { Teardown } from '../helpers/server.ts'

/** Half of the round-trip time. */
const DELAY_MS = 20

export interface Network {
  readonly port: number
  /** The server's port. Changing it affects only new connections. */
  targetPort: number
}

/**
 * Starts a TCP relay with latency. Unlike `startProxy`, it delays a FIN and a close like data, and
 * keeps a connection half open, so that it loses nothing itself.
 */
export async function startNetwork (t: Teardown, targetPort: number): Promise<Network> {
  const sockets = new Set<Socket>()
  const server = createServer({ allowHalfOpen: true }, (near) => {
    const far = connect({ host: '127.0.0.1', port: network.targetPort, allowHalfOpen: true })
    for (const socket of [near, far]) sockets.add(socket.on('close', () => sockets.delete(socket)))
    forward(near, far)
    forward(far, near)
  })
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const network = { port: (server.address() as AddressInfo).port, targetPort }
  return network
}

/** Timers of one duration fire in the order of their start, which keeps the events in order. */
function forward (from: Socket, to: Socket): void {
  const delay = (act: () => void): void => { setTimeout(act, DELAY_MS) }
  from.setNoDelay()
  from.on('data', (bytes) => delay(() => { if (to.writable) to.write(bytes) }))
  from.on('end', () => delay(() => to.end()))
  from.on('error', () => delay(() => to.destroy()))
  from.on('close', () => delay(() => to.destroySoon()))
}
