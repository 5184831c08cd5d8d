import Fastify from 'fastify'
import websock, { createCaller, type WebsockOptions } from 'fastify-websock'
import type { Test } from 'tap'
import { procedures } from '../server/route.ts'
import type { CardFields } from '../server/types.ts'
import { Store } from '../server/store/store.ts'
import type { UserId } from '../shared/users.ts'

/** On this board, Ann is the admin, Bob an editor and Cy a viewer. Dee is no member. */
export const BOARD = { boardId: 'launch' }
export const CARD = { ...BOARD, cardId: 'launch-1' }

export const FIELDS: CardFields = {
  title: 'Order business cards',
  description: '',
  label: 'chore',
  assignee: null,
  dueAt: new Date('2040-05-01')
}

/** Returns a new store, and a caller for each user. No socket and no login is involved. */
export async function setUp (t: Test, options: WebsockOptions = {}) {
  const server = Fastify()
  t.teardown(() => server.close())
  server.decorate('store', new Store())
  await server.register(websock, options)

  const callerOf = (user: UserId) => createCaller(procedures, { server, state: { user } })
  return {
    server,
    store: server.store,
    ann: callerOf('ann'),
    bob: callerOf('bob'),
    cy: callerOf('cy'),
    dee: callerOf('dee')
  }
}
