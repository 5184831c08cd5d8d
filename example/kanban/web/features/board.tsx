import { useQuery } from '@tanstack/react-query'
import { queryOf } from 'fastify-websock/client'
import { useJoin } from 'fastify-websock/react'
import { useEffect, useState } from 'react'
import { allows } from '../../shared/roles.ts'
import type { Board } from '../connection.ts'
import { useSession } from '../session.ts'
import { describeError } from '../ui/errors.tsx'
import { Icon } from '../ui/icon.tsx'
import { Placeholder } from '../ui/placeholder.tsx'
import { applyChange } from './board-changes.ts'
import { CardDialog, MissingCard } from './card-dialog.tsx'
import { Columns } from './columns.tsx'
import { MembersDialog } from './members.tsx'
import { NewCardDialog } from './new-card.tsx'
import { Presence } from './presence.tsx'
import { Search } from './search.tsx'
import { Summary } from './summary.tsx'

/** Keeps one board up to date while it is shown. */
export function BoardPage ({ boardId }: { boardId: string }) {
  const { api } = useSession()
  const { value: board, status, error, rejoin } = useJoin(api.boards.watch, { boardId }, {
    onMessage: applyChange
  })

  // A rejected or revoked join is final. The list is fetched again when the user is added back.
  const boards = useQuery(queryOf(api.boards.list, undefined))
  useEffect(() => {
    if (status === 'failed' && boards.data?.some(({ id }) => id === boardId)) {
      rejoin()
    }
    // Only for a new list: the one from before a removal still has the board.
  }, [boards.dataUpdatedAt])

  if (status === 'failed') {
    return (
      <Placeholder text={describeError(error)}>
        <button onClick={rejoin}>Try again</button>
      </Placeholder>
    )
  }
  if (board === undefined) {
    return <Placeholder text={error ? describeError(error) : 'Loading…'} />
  }
  return <BoardView board={board} isLive={status === 'live'} />
}

function BoardView ({ board, isLive }: { board: Board, isLive: boolean }) {
  const { user } = useSession()
  const [dialog, setDialog] = useState<'newCard' | 'members'>()
  const [openCardId, setOpenCardId] = useState<string>()
  const [isSummaryOpen, setIsSummaryOpen] = useState(false)

  // The role only decides what the page offers. The server checks it for each call.
  const role = board.members.find((member) => member.user === user)?.role
  const isEditor = allows(role, 'editor')
  const openCard = board.cards.find(({ id }) => id === openCardId)
  const closeDialog = (): void => setDialog(undefined)
  const closeCard = (): void => setOpenCardId(undefined)

  /** The user may have opened another card while the reply was in flight. */
  function closeDeletedCard (cardId: string): void {
    setOpenCardId((current) => current === cardId ? undefined : current)
  }

  return (
    <main className='board' data-live={isLive}>
      <header>
        <div className='board-title'>
          <h1>{board.name}</h1>
          <span className='role'>{role}</span>
          <Presence boardId={board.id} />
        </div>
        <Search boardId={board.id} onSelect={setOpenCardId} />
        <div className='actions'>
          <button
            aria-expanded={isSummaryOpen}
            aria-disabled={isSummaryOpen}
            onClick={() => setIsSummaryOpen(true)}
          >
            Summary
          </button>
          <button onClick={() => setDialog('members')}>Members</button>
          {isEditor && (
            <button className='primary' onClick={() => setDialog('newCard')}>
              <Icon name='plus' />New card
            </button>
          )}
        </div>
      </header>

      {!isLive && (
        <p className='notice wait' role='status'>Reconnecting. This board may be out of date.</p>
      )}
      {openCardId && !openCard && <MissingCard cardId={openCardId} onDismiss={closeCard} />}
      {isSummaryOpen && <Summary boardId={board.id} onClose={() => setIsSummaryOpen(false)} />}
      <Columns cards={board.cards} canMove={isEditor && isLive} onOpen={setOpenCardId} />

      {dialog === 'newCard' && <NewCardDialog board={board} onClose={closeDialog} />}
      {dialog === 'members' && (
        <MembersDialog
          board={board}
          canManage={allows(role, 'admin') && isLive}
          onClose={closeDialog}
        />
      )}
      {openCard && (
        <CardDialog
          key={openCard.id}
          board={board}
          card={openCard}
          canEdit={isEditor && isLive}
          onClose={closeCard}
          onDeleted={() => closeDeletedCard(openCard.id)}
        />
      )}
    </main>
  )
}
