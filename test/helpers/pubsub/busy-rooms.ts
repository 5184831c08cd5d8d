// Imports only types, so that a fixture can bundle it.
import type { FastifyInstance } from 'fastify'
import type { Teardown } from '../server.ts'

const ROOM_INTERVAL_MS = 2
const OPEN_ROOMS = 90

/** Opens a room and closes an old one every 2 ms, until the test ends. */
export function keepBusy (t: Teardown, { websock }: Pick<FastifyInstance, 'websock'>): void {
  const listener = {}
  let room = 0
  const openRoom = (): void => {
    websock.subscribe(`busy-${room}`, listener)
    websock.unsubscribe(`busy-${room - OPEN_ROOMS}`, listener)
    room++
  }
  openRoom()
  const timer = setInterval(openRoom, ROOM_INTERVAL_MS)
  t.teardown(() => clearInterval(timer))
}
