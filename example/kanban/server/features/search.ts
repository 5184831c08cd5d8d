import { z } from 'zod'
import { MAX_SEARCH_LENGTH } from '../../shared/limits.ts'
import { onBoard } from '../procedure.ts'
import { Card, OnBoard } from '../schemas.ts'

export const search = {
  /** The page cancels a search when its text changes, and `signal` then stops the store's work. */
  cards: onBoard('viewer').query({
    description: 'Searches the cards of a board.',
    input: OnBoard.extend({ text: z.string().trim().min(1).max(MAX_SEARCH_LENGTH) }),
    output: z.array(Card.pick({ id: true, number: true, title: true, column: true })),
    handler: ({ boardId, text }, { server, signal }) =>
      server.store.searchCards(boardId, text, signal)
  })
}
