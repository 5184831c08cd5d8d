import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import type { Teardown } from './server.ts'

/** Opens a socket that sends nothing, like one that a browser opens in advance. */
export async function openUnusedSocket (t: Teardown, port: number): Promise<Socket> {
  const socket = connect(port, '127.0.0.1')
  t.teardown(() => socket.destroy())
  await once(socket, 'connect')
  return socket
}

/** Resolves with true if nothing listens on the port. */
export function isRefused (port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1')
    socket.on('connect', () => socket.destroy())
    socket.on('error', ({ code }: NodeJS.ErrnoException) => resolve(code === 'ECONNREFUSED'))
    socket.on('close', () => resolve(false))
  })
}
