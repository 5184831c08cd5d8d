import { z } from 'zod'
import { onBoard } from '../procedure.ts'
import { Card, CardFields, Column, Id, OnBoard, OnCard } from '../schemas.ts'
import { broadcastCard, changesOf, commentsOf, refetchCounts } from '../topics.ts'

export const cards = {
  /** Safe to retry: `ref` stays the same, and the store creates one card for it. */
  create: onBoard('editor').mutation({
    description: 'Adds a card to a board.',
    input: OnBoard.extend({ fields: CardFields }),
    output: Card,
    async handler ({ boardId, fields }, { state, server, ref }) {
      const card = await server.store.createCard(boardId, fields, { user: state.user, ref })
      broadcastCard(server, card)
      await refetchCounts(server, boardId)
      return card
    }
  }),

  /**
   * `version` is that of the card when the user began to edit it. A call that is repeated with the
   * same `ref` does not conflict with itself.
   */
  update: onBoard('editor').mutation({
    description: 'Changes the fields of a card, unless someone else has edited it meanwhile.',
    input: OnCard.extend({ version: Id, fields: CardFields }),
    output: Card,
    errors: { CONFLICT: z.object({ current: Card }) },
    async handler ({ version, fields, ...address }, { state, server, ref, error }) {
      const edit = { user: state.user, ref, version }
      const { isSaved, card } = await server.store.updateCard(address, fields, edit)
      if (!isSaved) {
        const message = 'The card has changed since this edit began'
        throw error('CONFLICT', { current: card }, { statusCode: 409, message })
      }
      broadcastCard(server, card)
      return card
    }
  }),

  move: onBoard('editor').mutation({
    description: 'Moves a card to another column.',
    input: OnCard.extend({ column: Column }),
    output: Card,
    errors: { COLUMN_FULL: z.object({ column: Column, limit: z.int() }) },
    async handler ({ column, ...address }, { server, error }) {
      const outcome = await server.store.moveCard(address, column)
      if (!outcome.isMoved) {
        throw error('COLUMN_FULL', { column, limit: outcome.limit }, { statusCode: 409 })
      }
      broadcastCard(server, outcome.card)
      await refetchCounts(server, address.boardId)
      return outcome.card
    }
  }),

  delete: onBoard('editor').mutation({
    description: 'Deletes a card and its comments.',
    input: OnCard,
    async handler ({ boardId, cardId }, { state, server }) {
      const revision = await server.store.deleteCard({ boardId, cardId }, state.user)
      server.websock.broadcast(changesOf(boardId), { type: 'cardDeleted', cardId, revision })
      await refetchCounts(server, boardId)
      // Not awaited, because a broker outage must not fail a deletion that has succeeded.
      void server.websock.endJoins(commentsOf(cardId))
    }
  })
}
