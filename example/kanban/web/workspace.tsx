import { useQuery } from '@tanstack/react-query'
import { queryOf } from 'fastify-websock/client'
import { useStatus } from 'fastify-websock/react'
import { useEffect, useSyncExternalStore } from 'react'
import { BoardPage } from './features/board.tsx'
import { ConnectionStatus } from './features/connection-status.tsx'
import { DraftList } from './features/draft-list.tsx'
import { Overview } from './features/overview.tsx'
import { ResetWatcher } from './features/reset.tsx'
import { useSession } from './session.ts'
import { Avatar } from './ui/avatar.tsx'
import { describeError } from './ui/errors.tsx'
import { Brand } from './ui/icon.tsx'
import { Placeholder } from './ui/placeholder.tsx'

/** The header with the user's boards, and the board that the URL names. */
export function Workspace ({ onLogout }: { onLogout: () => void }) {
  const { client, api, user } = useSession()
  const status = useStatus(client)
  // `Overview` keeps it current.
  const boards = useQuery(queryOf(api.boards.list, undefined))
  const boardId = useBoardId(boards.data?.[0]?.id)

  function renderPage () {
    if (status === 'closed') {
      return (
        <Placeholder text='Your session has expired'>
          <button className='primary' onClick={onLogout}>Log in again</button>
        </Placeholder>
      )
    }
    if (boardId) {
      return <BoardPage key={boardId} boardId={boardId} />
    }
    if (boards.error) {
      return <Placeholder text={describeError(boards.error)} />
    }
    return <Placeholder text={boards.data ? 'Ask an admin to add you to a board' : 'Loading…'} />
  }

  return (
    <>
      <header className='top-bar'>
        <Brand />
        <Overview boardId={boardId} />
        <ConnectionStatus />
        <Avatar user={user} />
        <button className='quiet' onClick={onLogout}>Log out</button>
      </header>
      <ResetWatcher>
        <DraftList />
        {renderPage()}
      </ResetWatcher>
    </>
  )
}

/** Returns the URL's fragment. An empty one is replaced, so the page stays if the list changes. */
function useBoardId (defaultId: string | undefined): string {
  const boardId = useSyncExternalStore(subscribeToHash, () => location.hash.slice(1))
  useEffect(() => {
    if (boardId === '' && defaultId !== undefined) {
      location.replace(`#${defaultId}`)
    }
  }, [boardId, defaultId])
  return boardId
}

function subscribeToHash (onChange: () => void): () => void {
  addEventListener('hashchange', onChange)
  return () => removeEventListener('hashchange', onChange)
}
