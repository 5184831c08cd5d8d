import { useMutation } from '@tanstack/react-query'
import type { Board, CardFields } from '../connection.ts'
import { useSession } from '../session.ts'
import { Dialog } from '../ui/dialog.tsx'
import { CardForm } from './card-form.tsx'

const EMPTY_CARD: CardFields = {
  title: '',
  description: '',
  label: 'feature',
  assignee: null,
  dueAt: null
}

export function NewCardDialog ({ board, onClose }: { board: Board, onClose: () => void }) {
  const { api } = useSession()
  const create = useMutation({
    // `retry` sends it again after a reconnect, and the server still creates one card.
    mutationFn: (fields: CardFields) =>
      api.cards.create({ boardId: board.id, fields }, { retry: true })
  })

  return (
    <Dialog title='New card' onClose={onClose}>
      <CardForm
        initial={EMPTY_CARD}
        members={board.members}
        error={create.error}
        submitLabel={create.isPending ? 'Adding…' : 'Add card'}
        canSubmit={!create.isPending}
        onSubmit={(fields) => create.mutate(fields, { onSuccess: onClose })}
        onCancel={onClose}
      />
    </Dialog>
  )
}
