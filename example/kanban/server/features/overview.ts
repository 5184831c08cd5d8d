import { z } from 'zod'
import { procedure } from '../procedure.ts'
import { Id, Refetch } from '../schemas.ts'
import { queriesOf } from '../topics.ts'

export const overview = {
  openCards: procedure.query({
    description: 'Counts the cards that are not done, for each of your boards.',
    output: z.record(Id, z.int()),
    handler: (_input, { state, server }) => server.store.countOpenCards(state.user)
  }),

  /** The page passes it to `useRefetchOn`. */
  changes: procedure.join({
    description: 'Names the queries to fetch again when your boards or their counts change.',
    message: Refetch,
    reloadAfterCrash: true,
    handler: (_input, { state, subscribe }) => subscribe(queriesOf(state.user))
  })
}
