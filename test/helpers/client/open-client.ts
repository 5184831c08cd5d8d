import { WebSocket } from 'ws'
import {
  connect, createApi, joinRoom as joinProcedure, type Client
} from '../../../src/client/index.ts'
import type { Teardown } from '../server.ts'
import { until } from '../until.ts'

export type AnyClient = Client<any>

/** Connects the library's client, with a short backoff. It is closed when the test ends. */
export function openClient (
  t: Teardown, url: Parameters<typeof connect>[0], options: object = {}
): AnyClient {
  const client = connect<any>(url, { WebSocket, firstWaitMs: 5, maxWaitMs: 50, ...options })
  t.teardown(() => client.close())
  return client
}

/** Resolves with the close code and reason once the client has stopped reconnecting. */
export async function untilClosed (client: AnyClient): Promise<object> {
  await until(() => client.getSnapshot().status === 'closed')
  const { code, reason } = client.getSnapshot() as { code: number, reason: string }
  return { code, reason }
}

export interface Room {
  /** What a page would show: the messages since the last join that was not recovered. */
  messages: any[]
  readonly joins: Array<{ recovered: boolean, result: any }>
  readonly errors: Error[]
  readonly leave: () => void
}

/** Returns the procedures of a client, without their types. */
export const apiOf = (client: AnyClient): any => createApi(client)

/** Joins as the guides do, and resolves when the server has accepted or rejected the join. */
export async function joinRoom (client: AnyClient, input?: object, name = 'watch'): Promise<Room> {
  const room: Room = { messages: [], joins: [], errors: [], leave: () => subscription.leave() }
  const subscription = joinProcedure(apiOf(client)[name], input as never, {
    onJoin ({ recovered, result }) {
      room.joins.push({ recovered, result })
      if (!recovered) room.messages = []
    },
    onMessage: (message) => room.messages.push(message),
    onError: (error) => room.errors.push(error)
  })
  await until(() => room.joins.length + room.errors.length > 0)
  return room
}
