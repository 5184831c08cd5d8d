import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import type { Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

/**
 * Starts a TCP proxy that can hold back all bytes, and shows the requests that it holds. A test can
 * thereby wait until a client has a certain command in flight.
 */
export async function startHeldWire (t: Teardown, targetPort: number) {
  const sockets = new Set<Socket>()
  let held: Array<() => void> | undefined
  let heldRequests = ''

  function forward (to: Socket, bytes: Buffer): void {
    if (held === undefined) to.write(bytes)
    else held.push(() => to.write(bytes))
  }

  const server = createServer({ noDelay: true }, (client) => {
    const target = connect({ port: targetPort, host: '127.0.0.1', noDelay: true })
    client.on('data', (bytes: Buffer) => {
      if (held !== undefined) heldRequests += bytes.toString()
      forward(target, bytes)
    })
    target.on('data', (bytes: Buffer) => forward(client, bytes))
    for (const socket of [client, target]) {
      sockets.add(socket)
      // 'close' follows every error.
      socket.on('error', () => {}).on('close', () => {
        client.destroy()
        target.destroy()
        sockets.delete(socket)
      })
    }
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })

  return {
    port: (server.address() as AddressInfo).port,
    hold (): void {
      held = []
      heldRequests = ''
    },
    untilHeld: (request: RegExp) => until(() => request.test(heldRequests), `${request} is sent`),
    release (): void {
      for (const write of held ?? []) write()
      held = undefined
    }
  }
}
