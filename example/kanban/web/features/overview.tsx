import { useQuery } from '@tanstack/react-query'
import { queryOf } from 'fastify-websock/client'
import { useRefetchOn } from 'fastify-websock/react'
import { useSession } from '../session.ts'

/** The links to the user's boards, each with its number of open cards. */
export function Overview ({ boardId }: { boardId: string }) {
  const { api, queries } = useSession()
  const { status } = useRefetchOn(api.overview.changes, undefined, {
    queryClient: queries,
    only: [{ path: 'boards' }, { path: 'overview' }]
  })
  const { data: boards, isLoadingError, refetch } = useQuery(queryOf(api.boards.list, undefined))
  const { data: counts } = useQuery(queryOf(api.overview.openCards, undefined))

  return (
    <nav aria-label='Boards' data-live={status === 'live'}>
      {boards?.map(({ id, name }) => (
        <a key={id} href={`#${id}`} aria-current={id === boardId ? 'page' : undefined}>
          {name}
          {counts?.[id] !== undefined && <small>{counts[id]} open</small>}
        </a>
      ))}
      {isLoadingError && (
        <button onClick={() => { void refetch() }}>Boards not loaded. Try again</button>
      )}
    </nav>
  )
}
