import { useJoin } from 'fastify-websock/react'
import { useSession } from '../session.ts'
import { Avatar } from '../ui/avatar.tsx'

/** Shows who has the board open. Joining is also what makes this user one of them. */
export function Presence ({ boardId }: { boardId: string }) {
  const { api } = useSession()
  const { value: users, status } = useJoin(api.presence.watch, { boardId }, {
    onMessage (present, { joined, left }) {
      const remaining = present.filter((user) => !left.includes(user))
      return [...new Set([...remaining, ...joined])]
    }
  })

  // A stale list would claim that people are here who may have left.
  if (status !== 'live') {
    return null
  }
  return (
    <ul className='presence' aria-label='Viewing this board'>
      {users.toSorted().map((user) => <li key={user}><Avatar user={user} /></li>)}
    </ul>
  )
}
