import type { FastifyInstance } from 'fastify'
import { topic } from 'fastify-websock'
import type { Role } from '../shared/roles.ts'
import type { UserId } from '../shared/users.ts'
import type { BoardChange, Card, Comment, Refetch } from './types.ts'

export const changesOf = (boardId: string) =>
  topic<{ Message: BoardChange }>(`kanban changes ${boardId}`)

export const commentsOf = (cardId: string) =>
  topic<{ Message: Comment }>(`kanban comments ${cardId}`)

export const viewersOf = (boardId: string) => topic(`kanban viewers ${boardId}`)

/** Names the queries of a user that have changed. */
export const queriesOf = (user: UserId) => topic<{ Message: Refetch }>(`kanban queries ${user}`)

/** Carries no messages. Revoking it ends the calls for which the user needs this role. */
export const accessOf = (boardId: string, user: UserId, role: Role) =>
  topic(`kanban access ${user} ${role} ${boardId}`)

/** Sends a card to everybody who has its board open. */
export function broadcastCard (server: FastifyInstance, card: Card): void {
  server.websock.broadcast(changesOf(card.boardId), { type: 'cardSaved', card })
}

/** Makes the pages of a board's members fetch their counts again. */
export async function refetchCounts (server: FastifyInstance, boardId: string): Promise<void> {
  for (const user of await server.store.listMemberIds(boardId)) {
    server.websock.broadcast(queriesOf(user), { refetch: [{ path: 'overview.openCards' }] })
  }
}

/** Makes the pages of a user fetch the list of boards and their counts again. */
export function refetchBoards (server: FastifyInstance, user: UserId): void {
  server.websock.broadcast(queriesOf(user), {
    refetch: [{ path: 'boards.list' }, { path: 'overview.openCards' }]
  })
}
