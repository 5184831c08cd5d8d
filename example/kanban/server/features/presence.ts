import { z } from 'zod'
import { onBoard } from '../procedure.ts'
import { OnBoard, UserId } from '../schemas.ts'
import { viewersOf } from '../topics.ts'

const Users = z.array(UserId)

export const presence = {
  /** The users who have the board open, and then only those who join or leave. */
  watch: onBoard('viewer').join({
    description: 'Shows who has a board open.',
    input: OnBoard,
    output: Users,
    message: z.object({ joined: Users, left: Users }),
    async handler ({ boardId }, { state, server, subscribe, track, send }) {
      const viewers = viewersOf(boardId)
      await subscribe(viewers, {
        handlePresence ({ joins, leaves }) {
          // A user has one entry per tab. Only the first and the last of them are news.
          const joined = usersOf(joins.filter(({ first }) => first))
          const left = usersOf(leaves.filter(({ last }) => last))
          if (joined.length > 0 || left.length > 0) {
            send({ joined, left })
          }
        }
      })
      track(viewers, state.user)
      return usersOf(server.websock.presence(viewers))
    }
  })
}

function usersOf (entries: ReadonlyArray<{ key: string }>): z.infer<typeof Users> {
  const keys = new Set(entries.map(({ key }) => key))
  return Users.parse([...keys])
}
