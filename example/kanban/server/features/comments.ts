import { z } from 'zod'
import { MAX_COMMENT_LENGTH } from '../../shared/limits.ts'
import { onBoard } from '../procedure.ts'
import { Comment, OnCard } from '../schemas.ts'
import { broadcastCard, commentsOf } from '../topics.ts'

const Text = z.string().trim()
  .min(1, 'Write a comment first')
  .max(MAX_COMMENT_LENGTH, `Use at most ${MAX_COMMENT_LENGTH} characters`)

export const comments = {
  watch: onBoard('viewer').join({
    description: 'Returns the comments of a card, and then sends each new one.',
    input: OnCard,
    output: z.array(Comment),
    message: Comment,
    reloadAfterCrash: true,
    async handler (address, { server, subscribe }) {
      // The topic is named after the card alone, so first check that it is on this board.
      const card = await server.store.loadCard(address)
      await subscribe(commentsOf(card.id))
      return server.store.listComments(address)
    }
  }),

  /** Safe to retry: `ref` stays the same, and the store adds one comment for it. */
  add: onBoard('viewer').mutation({
    description: 'Adds a comment to a card.',
    input: OnCard.extend({ text: Text }),
    output: Comment,
    async handler ({ text, ...address }, { state, server, ref }) {
      const origin = { user: state.user, ref }
      const { comment, card } = await server.store.addComment(address, text, origin)
      server.websock.broadcast(commentsOf(card.id), comment)
      broadcastCard(server, card)
      return comment
    }
  })
}
