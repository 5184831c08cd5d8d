import { setTimeout as later } from 'node:timers/promises'
import type { FastifyInstance } from 'fastify'
import { createProcedure, defineWebsocketRoute, typed, type ContractOf } from '../../src/index.ts'
import type { Numbered } from './traffic.ts'

/** Stores a message, as in a database that all nodes share. */
export type Store = (message: Numbered) => Promise<void>

export type Contract = ContractOf<ReturnType<typeof defineRoute>>

/** The kinds of client. Each has a route, so that the log tells them apart. */
export const KINDS = ['library', 'plain'] as const
export type Kind = typeof KINDS[number]

export function addRoutes (app: FastifyInstance, store: Store): void {
  for (const kind of KINDS) app.get(`/${kind}`, defineRoute(store))
}

/** Takes 2 to 10 ms, like a write to a database, so that messages queue up in the mailbox. */
export function simulateWrite ({ n }: Numbered): Promise<void> {
  return later(2 + n % 9)
}

function defineRoute (store: Store) {
  const procedure = createProcedure()
  return defineWebsocketRoute({
    schema: { websocket: { receive: typed<Numbered>() } },
    websocketHandler: {
      handleIn: (message) => store(message),
      procedures: {
        save: procedure.mutation({ input: typed<Numbered>(), handler: (input) => store(input) }),
        // A mutation runs after all earlier messages of its connection.
        sync: procedure.mutation({ handler () {} })
      }
    }
  })
}
