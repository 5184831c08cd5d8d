import { allows, ROLES } from '../../shared/roles.ts'
import { onBoard } from '../procedure.ts'
import { Member, OnBoard, UserId } from '../schemas.ts'
import { accessOf, changesOf, refetchBoards } from '../topics.ts'

const DEMOTED = { code: 'DEMOTED', message: 'An admin has changed your role' }
const REMOVED = { code: 'REMOVED', message: 'You were removed from this board' }

export const members = {
  /** An editor who becomes a viewer loses any edit lock. */
  save: onBoard('admin').mutation({
    description: 'Adds a member to a board, or changes their role.',
    input: OnBoard.extend(Member.shape),
    async handler ({ boardId, user, role }, { server }) {
      const member = { user, role }
      const revision = await server.store.saveMember(boardId, member)
      server.websock.broadcast(changesOf(boardId), { type: 'memberSaved', member, revision })
      refetchBoards(server, user)

      const lostRoles = ROLES.filter((needed) => !allows(role, needed))
      const topics = lostRoles.map((lost) => accessOf(boardId, user, lost))
      await Promise.all(topics.map((topic) => server.websock.revoke(topic, DEMOTED)))
    }
  }),

  /** Ends every join and stream that the user has on this board. The connection stays open. */
  remove: onBoard('admin').mutation({
    description: 'Removes a member from a board.',
    input: OnBoard.extend({ user: UserId }),
    async handler ({ boardId, user }, { server }) {
      const revision = await server.store.removeMember(boardId, user)
      server.websock.broadcast(changesOf(boardId), { type: 'memberRemoved', user, revision })
      refetchBoards(server, user)

      const topics = ROLES.map((role) => accessOf(boardId, user, role))
      await Promise.all(topics.map((topic) => server.websock.revoke(topic, REMOVED)))
    }
  })
}
