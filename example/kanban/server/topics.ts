import type { FastifyInstance } from 'fastify'
import { topic } from 'fastify-websock'
import type { Role } from '../shared/roles.ts'
import type { UserId } from '../shared/users.ts'
import type { BoardChange, Card, Comment } from './types.ts'

export const changesOf = (boardId: string) =>
  topic<{ Message: BoardChange }>(`kanban changes ${boardId}`)

export const commentsOf = (cardId: string) =>
  topic<{ Message: Comment }>(`kanban comments ${cardId}`)

export const viewersOf = (boardId: string) => topic(`kanban viewers ${boardId}`)

/** Carries no messages. Revoking it ends the calls for which the user needs this role. */
export const accessOf = (boardId: string, user: UserId, role: Role) =>
  topic(`kanban access ${user} ${role} ${boardId}`)

/** Sends a card to everybody who has its board open. */
export function broadcastCard (server: FastifyInstance, card: Card): void {
  server.websock.broadcast(changesOf(card.boardId), { type: 'cardSaved', card })
}
