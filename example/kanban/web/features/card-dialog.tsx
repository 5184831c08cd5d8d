import { useIsMutating, useMutation } from '@tanstack/react-query'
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
  /** Called when this tab has deleted the card, even if the dialog is gone by then. */
  onDeleted: () => void
}

export function CardDialog ({ board, card, canEdit, onClose, onDeleted }: CardDialogProps) {
  const { api } = useSession()
  const [isEditing, setIsEditing] = useState(false)
  const remove = useMutation({
    mutationKey: deletionOf(card.id),
    mutationFn: api.cards.delete,
    onSuccess: onDeleted
  })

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

/** Takes the place of a dialog whose card has disappeared. */
export function MissingCard ({ cardId, onDismiss }: { cardId: string, onDismiss: () => void }) {
  // The broadcast of this tab's own deletion arrives before the reply.
  const isDeleting = useIsMutating({ mutationKey: deletionOf(cardId) }) > 0
  return !isDeleting && (
    <div className='notice wait with-action'>
      <p role='status'>The card no longer exists.</p>
      <button onClick={onDismiss}>Dismiss</button>
    </div>
  )
}

function deletionOf (cardId: string): string[] {
  return ['delete card', cardId]
}
