import { onBoard } from '../procedure.ts'
import { Id, OnCard } from '../schemas.ts'
import { broadcastCard } from '../topics.ts'

export const locks = {
  /**
   * Holds a card's edit lock until the join ends, for whatever reason.
   *
   * After a silent network cut, a page reconnects while its old connection still holds the lock.
   * `tab` lets it take over its own lock.
   */
  hold: onBoard('editor').join({
    description: 'Locks a card for editing, until you leave this join.',
    input: OnCard.extend({ tab: Id }),
    async handler ({ tab, ...address }, { state, server, defer }) {
      const lease = { user: state.user, tab }
      const locked = await server.store.lockCard(address, lease)
      defer(async () => {
        const unlocked = await server.store.unlockCard(address, lease)
        if (unlocked) {
          broadcastCard(server, unlocked)
        }
      })
      broadcastCard(server, locked)
    }
  })
}
