import { useMutation } from '@tanstack/react-query'
import { useState } from 'react'
import { COLUMN_NAMES } from '../../shared/board.ts'
import { USER_NAMES } from '../../shared/users.ts'
import type { Board, Card } from '../connection.ts'
import { useSession } from '../session.ts'
import { Dialog } from '../ui/dialog.tsx'
import { SaveErrorNotice } from '../ui/errors.tsx'
import { DueDate, Label, LockHolder } from './card-badges.tsx'
import { CardEditor } from './card-editor.tsx'
import { Comments } from './comments.tsx'
import { ResetNotice } from './reset.tsx'

interface CardDialogProps {
  board: Board
  card: Card
  canEdit: boolean
  onClose: () => void
}

export function CardDialog ({ board, card, canEdit, onClose }: CardDialogProps) {
  const { api } = useSession()
  const [isEditing, setIsEditing] = useState(false)
  const remove = useMutation({ mutationFn: api.cards.delete })

  function handleDelete (): void {
    if (confirm(`Delete “${card.title}” and its comments?`)) {
      remove.mutate({ boardId: card.boardId, cardId: card.id })
    }
  }

  const details = (
    <>
      <div className='card-facts'>
        <Label card={card} />
        <span className='badge'>#{card.number} · {COLUMN_NAMES[card.column]}</span>
        {card.assignee && <span className='badge'>Assigned to {USER_NAMES[card.assignee]}</span>}
        <DueDate card={card} />
        <LockHolder card={card} />
      </div>
      <p className='prose'>{card.description || <span className='soft'>No description</span>}</p>
      <SaveErrorNotice error={remove.error} />
      {canEdit && (
        <div className='actions'>
          <button onClick={() => setIsEditing(true)}>Edit</button>
          <button className='quiet danger' onClick={handleDelete}>Delete</button>
        </div>
      )}
    </>
  )

  return (
    <Dialog title={card.title} onClose={onClose}>
      <ResetNotice />
      <div className='stack'>
        {isEditing
          ? <CardEditor board={board} card={card} onDone={() => setIsEditing(false)} />
          : details}
      </div>
      <Comments card={card} />
    </Dialog>
  )
}
